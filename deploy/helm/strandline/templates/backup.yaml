{{- with include "strandline.backup" . | default "{}" | fromJson -}}
# For pods without an account of their own. The servers' account may have a cloud identity.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: strandline-backup-pods
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: strandline-backup
  labels: {{ include "strandline.backupLabels" "run" }}
spec:
  replicas: 1
  strategy: {type: Recreate} # a second pod would only duplicate the copies
  selector:
    matchLabels: {{ include "strandline.backupLabels" "run" }}
  template:
    {{- $args := list (print "--to=" .to) (print "--every=" .every) "--metrics-listen=0.0.0.0:8420" }}
    {{- $args = concat $args (list "--token-file=/etc/strandline/access/tokens" "--tls-cert=/etc/strandline/listener/tls.crt" "--tls-key=/etc/strandline/listener/tls.key") }}
    {{- range $.Values.store }}
    {{- $args = append $args (print "--store=" .) }}
    {{- end }}
    {{- include "strandline.backupPod" (dict "root" $ "command" "run" "args" $args) | nindent 4 }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: strandline-backup-prune
  labels: {{ include "strandline.backupLabels" "prune" }}
spec:
  schedule: {{ quote .pruneSchedule }}
  timeZone: Etc/UTC
  suspend: {{ .suspendPrune | default false }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: 82800 # a stuck prune fails before it blocks the next day's
      template:
        {{- include "strandline.backupPod" (dict "root" $ "command" "prune" "args" (list .to (print "--keep=" .keep))) | nindent 8 }}
{{- if $.Values.serviceMonitor.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: strandline-backup
  labels: {{ include "strandline.labels" "backup-metrics" }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # so that StrandlineDown reports a pod that fails to start
  selector: {{ include "strandline.backupLabels" "run" }}
  ports:
    - {name: metrics, port: 8420, targetPort: metrics}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: strandline-backup
  {{- with $.Values.serviceMonitor.labels }}
  labels: {{ toJson . }}
  {{- end }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{ include "strandline.labels" "backup-metrics" }}
  endpoints:
    - port: metrics
      scheme: https
      interval: {{ $.Values.serviceMonitor.interval }}
      authorization:
        credentials: {name: {{ $.Values.serviceMonitor.tokenSecret }}, key: token}
      tlsConfig:
        serverName: strandline.{{ $.Release.Namespace }}.svc
        ca:
          secret: {name: {{ $.Values.secrets.tls }}, key: ca.crt}
      relabelings:
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
{{- end }}
{{- if ($.Values.networkPolicy).enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: strandline-backup
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: strandline-backup}
  policyTypes: [Ingress]
  {{- with $.Values.networkPolicy.clients }}
  ingress:
    - ports: [{port: 8420}]
      from: {{ toJson . }}
  {{- end }}
{{- end }}
{{- end }}
