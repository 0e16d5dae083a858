{{- if include "strandline.enablesMirror" . -}}
# Runs with the writers' credentials, and is retried until the catalog and the bucket respond.
apiVersion: batch/v1
kind: Job
metadata:
  name: strandline-mirror
  labels: {{ include "strandline.labels" "mirror" }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 10
  template:
    {{- $role := omit .Values.writer "affinity" "resources" }}
    {{- $_ := set $role "resources" (dict "requests" (dict "cpu" "50m" "memory" "128Mi") "limits" (dict "memory" "512Mi")) }}
    {{- $args := list "mirror" "enable" "--yes" }}
    {{- if and .Values.mirror.minAck .Release.IsInstall }}
    {{- $args = append $args (print "--min-ack=" .Values.mirror.minAck) }}
    {{- end }}
    {{- include "strandline.pod" (dict "root" . "name" "mirror" "role" $role "args" $args) | nindent 4 }}
{{- end }}
