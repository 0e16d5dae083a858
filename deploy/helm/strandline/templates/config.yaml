# The settings of all processes. docs/settings.md lists the keys.
apiVersion: v1
kind: ConfigMap
metadata:
  name: strandline
data:
  strandline.yaml: |
    {{- include "strandline.settings" . | nindent 4 }}
