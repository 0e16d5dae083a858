{{- if .Values.serviceMonitor.enabled -}}
# Lists the pods of all roles for Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: strandline-metrics
  labels: {{ include "strandline.labels" "metrics" }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: strandline}
  ports:
    - {name: http, port: 8420, targetPort: http}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: strandline
  {{- with .Values.serviceMonitor.labels }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  jobLabel: app.kubernetes.io/name # the alert StrandlineDown expects the job strandline
  selector:
    matchLabels: {{ include "strandline.labels" "metrics" }}
  endpoints:
    - port: http
      scheme: https
      interval: {{ .Values.serviceMonitor.interval }}
      authorization:
        credentials: {name: {{ .Values.serviceMonitor.tokenSecret }}, key: token}
      tlsConfig:
        serverName: strandline.{{ .Release.Namespace }}.svc
        ca:
          secret: {name: {{ .Values.secrets.tls }}, key: ca.crt}
      relabelings:
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
{{- end }}
