{{- $secret := include "strandline.hasPassword" . }}
{{- $external := include "strandline.external" . | default "{}" | fromJson }}
{{- $zones := (.Values.zones).byOrdinal | default list -}}
# The settings of all processes. docs/reference/settings.md lists the keys.
# The catalog's password belongs in the secret strandline-database-password, not in its URL.
apiVersion: v1
kind: {{ if $secret }}Secret{{ else }}ConfigMap{{ end }}
metadata:
  name: strandline{{ if $secret }}-settings{{ end }}
data:
  {{- $shared := include "strandline.settings" . }}
  {{- $files := dict "strandline.yaml" $shared }}
  {{- /* Kubernetes has no variables by ordinal, so each writer mounts its own copy, with its zone and address. */}}
  {{- if or $zones $external }}
  {{- range until (int .Values.writer.replicas) }}
  {{- $text := $shared }}
  {{- if lt . (len $zones) }}
  {{- $text = printf "%s\nzone: %q" $text (index $zones .) }}
  {{- end }}
  {{- if $external }}
  {{- $port := eq $external.type "NodePort" | ternary (add $external.nodePort 1 .) 9094 }}
  {{- $text = printf "%s\nkafka-external: 0.0.0.0:9094\nkafka-external-advertise: strandline-kafka-%d.%s:%d" $text . $external.domain $port }}
  {{- end }}
  {{- $_ := set $files (printf "strandline-writer-%d.yaml" .) $text }}
  {{- end }}
  {{- end }}
  {{- range $name, $text := $files }}
  {{ $name }}: {{ if $secret }}{{ b64enc $text }}{{ else }}|{{ nindent 4 $text }}{{ end }}
  {{- end }}
