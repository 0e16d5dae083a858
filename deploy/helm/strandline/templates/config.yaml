# The settings of all processes. docs/settings.md lists the keys.
apiVersion: v1
kind: ConfigMap
metadata:
  name: strandline
data:
  strandline.yaml: |
    {{- include "strandline.settings" . | nindent 4 }}
  {{- /* Kubernetes has no variables by ordinal, so each writer mounts its own copy, with its zone. */}}
  {{- with $zones := (.Values.zones).byOrdinal }}
  {{- range until (int $.Values.writer.replicas) }}
  strandline-writer-{{ . }}.yaml: |
    {{- include "strandline.settings" $ | nindent 4 }}
    {{- if lt . (len $zones) }}
    zone: {{ index $zones . | quote }}
    {{- end }}
  {{- end }}
  {{- end }}
