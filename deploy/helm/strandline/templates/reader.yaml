{{ include "strandline.deployment" (dict "root" . "name" "reader") }}
---
apiVersion: v1
kind: Service
metadata:
  name: strandline-reader
spec:
  selector: {{ include "strandline.labels" "reader" }}
  ports:
    - {name: http, port: 8420, targetPort: http}
