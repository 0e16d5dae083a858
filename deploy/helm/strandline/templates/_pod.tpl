{{/* A component's labels. They are also its selector, which cannot change in an existing cluster. */}}
{{- define "strandline.labels" -}}
{app.kubernetes.io/name: strandline, app.kubernetes.io/component: {{ . }}}
{{- end }}

{{/*
A pod template. The argument has:
  root  the chart's context
  name  the component
  role  its values
  args  its command line
  job   true if it runs once
*/}}
{{- define "strandline.pod" -}}
{{- $values := .root.Values }}
{{- $secrets := mergeOverwrite (deepCopy $values.secrets) (.role.secrets | default dict) }}
{{- $writer := eq .name "writer" }}
{{- $zones := and $writer $values.zones | default dict }}
{{- $external := and $writer (include "strandline.external" .root) | default "{}" | fromJson }}
{{- $entry := and $writer (include "strandline.entry" .root) | default "{}" | fromJson }}
{{- $clientCA := and $writer ($values.kafka.clientCertificates).caSecret }}
{{- $issuerCA := and $writer ($values.kafka.oidc).caSecret }}
{{- $issuerKeys := and $writer (include "strandline.oidcKeysVolume" .root) }}
{{- $registryCA := ($values.schemaRegistry).caSecret }}
{{- $job := .job }}
{{- $labels := deepCopy (.role.podLabels | default dict) }}
{{- $azureIdentity := hasKey (($values.serviceAccount).annotations | default dict) "azure.workload.identity/client-id" }}
{{- if and $azureIdentity (not .role.serviceAccountName) }}
{{- $labels = merge $labels (dict "azure.workload.identity/use" "true") }}
{{- end }}
{{- /* The auditor's volume keeps its released name, because adoption by Helm merges the lists by name. */}}
{{- $tmp := eq .name "auditor" | ternary "spool" "tmp" -}}
metadata:
  labels:
    app.kubernetes.io/name: strandline
    app.kubernetes.io/component: {{ .name }}
    {{- with $labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  annotations:
    strandline/settings: {{ include "strandline.settings" .root | sha256sum | quote }}
    {{- with $zones.byOrdinal }}
    strandline/zones: {{ join " " . | quote }}
    {{- end }}
    {{- with $external }}
    strandline/kafka-external: {{ list .type .domain (int .nodePort) | join " " | quote }}
    {{- end }}
    {{- with .role.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  serviceAccountName: {{ .role.serviceAccountName | default "strandline" }}
  automountServiceAccountToken: false
  enableServiceLinks: false # Strandline rejects STRANDLINE_PORT and the like as unknown settings
  {{- if $job }}
  restartPolicy: OnFailure
  {{- else }}
  terminationGracePeriodSeconds: {{ int .role.terminationGracePeriodSeconds }}
  {{- end }}
  securityContext: {runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534, fsGroup: 65534, seccompProfile: {type: RuntimeDefault}}
  {{- with $values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ quote . }}
    {{- end }}
  {{- end }}
  {{- range $key := list "nodeSelector" "tolerations" "affinity" }}
  {{- with get $.role $key }}
  {{ $key }}:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  {{- if not (or .role.affinity $job) }}
  affinity:
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels: {{ include "strandline.labels" .name }}
  {{- end }}
  {{- if $zones.enabled }}
  topologySpreadConstraints:
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      whenUnsatisfiable: {{ $zones.whenUnsatisfiable | default "ScheduleAnyway" }}
      labelSelector:
        matchLabels: {{ include "strandline.labels" .name }}
  {{- end }}
  containers:
    - name: {{ .name }}
      image: {{ required "set image.repository to an image built from the Dockerfile" $values.image.repository }}{{ with $values.image.tag }}:{{ . }}{{ end }}
      {{- with $values.image.pullPolicy }}
      imagePullPolicy: {{ . }}
      {{- end }}
      args:
        {{- toYaml .args | nindent 8 }}
      env: # kubectl exec inherits these, so commands in the pod need no flags
        - {name: STRANDLINE_CONFIG, value: /etc/strandline/strandline.yaml}
        {{- if $writer }}
        - {name: STRANDLINE_DIR, value: /var/lib/strandline}
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        {{- end }}
        {{- if and $zones.enabled (not $zones.byOrdinal) }}
        - {name: STRANDLINE_ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
        {{- end }}
        {{- if $issuerCA }}
        - {name: SSL_CERT_DIR, value: "/etc/ssl/certs:/etc/strandline/oidc-ca"}
        {{- end }}
        {{- if $secrets.googleCredentials }}
        - {name: GOOGLE_APPLICATION_CREDENTIALS, value: /etc/strandline/google/credentials.json}
        {{- end }}
        {{- with .role.env }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $secrets.env }}
      envFrom: [{secretRef: {name: {{ . }}}}]
      {{- end }}
      securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
      {{- with .role.resources }}
      resources:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if not $job }}
      ports:
        - {name: http, containerPort: 8420}
        {{- if $writer }}
        - {name: otlp, containerPort: 4317}
        {{- if $values.kafka.enabled }}
        - {name: kafka, containerPort: 9092}
        {{- end }}
        {{- if $external }}
        - {name: kafka-external, containerPort: 9094}
        {{- end }}
        {{- range $offset, $name := $entry.portNames }}
        - {name: {{ $name }}, containerPort: {{ add $entry.podPort $offset }}}
        {{- end }}
        {{- end }}
      {{- /* A writer listens only once it has recovered its log. */}}
      startupProbe: {httpGet: {path: /healthz, port: http, scheme: HTTPS}, periodSeconds: 5, failureThreshold: {{ $writer | ternary 120 60 }}}
      {{- if $entry.portNames }}
      {{- /* A reshard or a long database outage makes all writers unready together, so they must return to the entry's Service promptly. */}}
      readinessProbe: {httpGet: {path: /readyz, port: http, scheme: HTTPS}, periodSeconds: 1, timeoutSeconds: 1, failureThreshold: 15}
      {{- else }}
      readinessProbe: {httpGet: {path: /readyz, port: http, scheme: HTTPS}, periodSeconds: 5, timeoutSeconds: 5}
      {{- end }}
      livenessProbe: {httpGet: {path: /healthz, port: http, scheme: HTTPS}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
      {{- end }}
      volumeMounts:
        - {name: config, mountPath: /etc/strandline/strandline.yaml, {{ if or $zones.byOrdinal $external }}subPathExpr: $(POD_NAME).yaml{{ else }}subPath: strandline.yaml{{ end }}, readOnly: true}
        - {name: access, mountPath: /etc/strandline/access, readOnly: true}
        - {name: caller, mountPath: /etc/strandline/caller, readOnly: true}
        {{- if $secrets.databaseCA }}
        - {name: database-ca, mountPath: /etc/strandline/database, readOnly: true}
        {{- end }}
        - {name: database-password, mountPath: /etc/strandline/password, readOnly: true}
        - {name: tls, mountPath: /etc/strandline/tls, readOnly: true}
        {{- if $clientCA }}
        - {name: kafka-client-ca, mountPath: /etc/strandline/kafka-client-ca, readOnly: true}
        {{- end }}
        {{- if $issuerCA }}
        - {name: oidc-ca, mountPath: /etc/strandline/oidc-ca, readOnly: true}
        {{- end }}
        {{- if $issuerKeys }}
        - {name: oidc-keys, mountPath: /etc/strandline/oidc-keys, readOnly: true}
        {{- end }}
        {{- if $secrets.googleCredentials }}
        - {name: google, mountPath: /etc/strandline/google, readOnly: true}
        {{- end }}
        {{- if $registryCA }}
        - {name: registry-ca, mountPath: /etc/strandline/registry-ca, readOnly: true}
        {{- end }}
        {{- if $writer }}
        - {name: log, mountPath: /var/lib/strandline}
        {{- end }}
        - {name: {{ $tmp }}, mountPath: /tmp}
  volumes:
    {{- if include "strandline.hasPassword" .root }}
    - {name: config, secret: {secretName: strandline-settings}}
    {{- else }}
    - {name: config, configMap: {name: strandline}}
    {{- end }}
    - {name: access, secret: {secretName: {{ $secrets.access }}}}
    - {name: caller, secret: {secretName: {{ $secrets.caller }}}}
    {{- with $secrets.databaseCA }}
    - {name: database-ca, secret: {secretName: {{ . }}}}
    {{- end }}
    - {name: database-password, secret: {secretName: {{ $secrets.databasePassword }}, optional: true}}
    - {name: tls, secret: {secretName: {{ $secrets.tls }}}}
    {{- /* A CA's secret may also hold its private key, so only the certificate is mounted. */}}
    {{- with $clientCA }}
    - {name: kafka-client-ca, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}}
    {{- end }}
    {{- with $secrets.googleCredentials }}
    - {name: google, secret: {secretName: {{ quote . }}, items: [{key: credentials.json, path: credentials.json}]}}
    {{- end }}
    {{- with $registryCA }}
    - {name: registry-ca, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}}
    {{- end }}
    {{- with $issuerKeys }}
    - {{ . }}
    {{- end }}
    {{- with $issuerCA }}
    - {name: oidc-ca, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}}
    {{- end }}
    - {name: {{ $tmp }}, emptyDir: {sizeLimit: {{ .role.tmpSize }}}}
{{- end }}

{{/* The Deployment and disruption budget of a role without a disk. The argument has root and name. */}}
{{- define "strandline.deployment" -}}
{{- $role := get .root.Values .name -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: strandline-{{ .name }}
  labels: {{ include "strandline.labels" .name }}
spec:
  replicas: {{ int $role.replicas }}
  selector:
    matchLabels: {{ include "strandline.labels" .name }}
  template:
    {{- include "strandline.pod" (dict "root" .root "name" .name "role" $role "args" (list .name)) | nindent 4 }}
---
{{ include "strandline.budget" .name }}
{{- end }}

{{/* A Job that runs one command after an install or upgrade. The argument has root, name, args and weight. */}}
{{- define "strandline.hook" -}}
# Runs with the writers' credentials, and is retried until the catalog and the bucket respond.
apiVersion: batch/v1
kind: Job
metadata:
  name: strandline-{{ .name }}
  labels: {{ include "strandline.labels" .name }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: {{ quote .weight }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 10
  template:
    {{- $role := omit .root.Values.writer "affinity" "resources" }}
    {{- $_ := set $role "resources" (dict "requests" (dict "cpu" "50m" "memory" "128Mi") "limits" (dict "memory" "512Mi")) }}
    {{- include "strandline.pod" (dict "root" .root "name" .name "role" $role "args" .args "job" true) | nindent 4 }}
{{- end }}

{{- define "strandline.budget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: strandline-{{ . }}
spec:
  {{- if eq . "writer" }}
  unhealthyPodEvictionPolicy: IfHealthyBudget # a long catalog outage makes every writer unready, and a drain must then wait
  {{- else }}
  unhealthyPodEvictionPolicy: AlwaysAllow # an unready pod does not block a drain
  {{- end }}
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "strandline.labels" . }}
{{- end }}
