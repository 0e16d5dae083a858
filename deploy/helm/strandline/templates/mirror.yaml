{{- if include "strandline.enablesMirror" . }}
{{- $args := list "mirror" "enable" "--yes" }}
{{- if and .Values.mirror.minAck .Release.IsInstall }}
{{- $args = append $args (print "--min-ack=" .Values.mirror.minAck) }}
{{- end }}
{{- include "strandline.hook" (dict "root" . "name" "mirror" "args" $args "weight" 0) }}
{{- end }}
