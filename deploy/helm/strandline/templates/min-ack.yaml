{{- if and (eq .Values.mirror.minAck "shared") .Release.IsInstall }}
{{- include "strandline.hook" (dict "root" . "name" "min-ack" "args" (list "min-ack" "shared" "--yes") "weight" 0) }}
{{- end }}
