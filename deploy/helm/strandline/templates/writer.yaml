{{- $host := "$(POD_NAME).strandline-writer.$(POD_NAMESPACE).svc" }}
{{- $args := list "writer" (printf "--advertise=https://%s:8420" $host) "--otlp-grpc=0.0.0.0:4317" }}
{{- if eq .Values.mirror.enable "never" }}
{{- $args = append $args "--leave-off=mirror" }}
{{- else if not .Values.mirror.minAck }}
{{- $args = append $args "--leave-off=min-ack" }}
{{- end }}
{{- if .Values.kafka.enabled }}
{{- $args = concat $args (list "--kafka=0.0.0.0:9092" (printf "--kafka-advertise=%s:9092" $host)) }}
{{- $entry := include "strandline.entry" . | default "{}" | fromJson }}
{{- with $entry }}
{{- $args = append $args (printf "--kafka-entry=0.0.0.0:%d" (int .podPort)) }}
{{- $args = append $args (printf "--kafka-entry-advertise=%s:%d" .host (int .port)) }}
{{- $args = append $args (printf "--kafka-entry-shards=%d" (int .shards)) }}
{{- end }}
{{- with $entry.relayWindow }}
{{- $args = append $args (print "--kafka-relay-window=" .) }}
{{- end }}
{{- if or $entry.exposed (include "strandline.external" .) }}
{{- /* The writer then refuses to start if a variable turns TLS or tokens off. */}}
{{- $args = append $args "--allow-remote=false" }}
{{- end }}
{{- if eq (toString .Values.kafka.autoCreateTopics) "false" }}
{{- $args = append $args "--kafka-auto-create=false" }}
{{- end }}
{{- end }}
{{- $args = concat $args (include "strandline.loginArgs" . | fromJsonArray) -}}
# The writers share the shards. Each keeps its unpublished rows on its own volume.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: strandline-writer
  labels: {{ include "strandline.labels" "writer" }}
spec:
  replicas: {{ int .Values.writer.replicas }}
  serviceName: strandline-writer
  podManagementPolicy: Parallel
  minReadySeconds: {{ int .Values.writer.minReadySeconds }} # ignored before Kubernetes 1.34; readiness alone keeps a rollout safe
  selector:
    matchLabels: {{ include "strandline.labels" "writer" }}
  template:
    {{- include "strandline.pod" (dict "root" . "name" "writer" "role" .Values.writer "args" $args) | nindent 4 }}
  volumeClaimTemplates:
    - metadata: {name: log}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.writer.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.writer.storage }}}}
---
# Gives each writer a name, also while it is not ready.
apiVersion: v1
kind: Service
metadata:
  name: strandline-writer
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "strandline.labels" "writer" }}
  ports:
    - {name: http, port: 8420, targetPort: http}
    - {name: otlp, port: 4317, targetPort: otlp}
    {{- if .Values.kafka.enabled }}
    - {name: kafka, port: 9092, targetPort: kafka}
    {{- end }}
---
# The address for clients. Any writer forwards a request to the owner of the stream's shard.
apiVersion: v1
kind: Service
metadata:
  name: strandline
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{ include "strandline.labels" "writer" }}
  ports:
    {{- if and .Values.service.nodePort (eq .Values.service.type "ClusterIP") }}
    {{- fail "service.nodePort needs service.type NodePort or LoadBalancer" }}
    {{- end }}
    - {name: http, port: 8420, targetPort: http{{ with .Values.service.nodePort }}, nodePort: {{ int . }}{{ end }}}
    - {name: otlp, port: 4317, targetPort: otlp}
    {{- if .Values.kafka.enabled }}
    - {name: kafka, port: 9092, targetPort: kafka}
    {{- end }}
---
{{ include "strandline.budget" "writer" }}
