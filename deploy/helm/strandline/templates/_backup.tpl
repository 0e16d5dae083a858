{{/* backup as JSON, or nothing if it is off. helm upgrade --reuse-values omits new defaults, so they are here too. */}}
{{- define "strandline.backup" -}}
{{- if (.Values.backup).enabled }}
{{- $backup := merge (deepCopy .Values.backup) (dict "every" "1m" "keep" "7d" "pruneSchedule" "17 3 * * *") }}
{{- if not $backup.to }}
{{- fail "set backup.to to the destination, such as s3://vault/prod?region=eu-west-1" }}
{{- end }}
{{- $used := dict "envSecret" (list .Values.secrets.env) "serviceAccountName" (list "strandline") "googleCredentialsSecret" (list .Values.secrets.googleCredentials) }}
{{- range list .Values.writer .Values.reader .Values.auditor }}
{{- $_ := set $used "envSecret" (append $used.envSecret (.secrets).env) }}
{{- $_ = set $used "serviceAccountName" (append $used.serviceAccountName .serviceAccountName) }}
{{- $_ = set $used "googleCredentialsSecret" (append $used.googleCredentialsSecret (.secrets).googleCredentials) }}
{{- end }}
{{- range $command := list "run" "prune" }}
{{- $role := get $backup $command | default dict }}
{{- if not (or $role.envSecret $role.serviceAccountName $role.googleCredentialsSecret) }}
{{- fail (printf "set backup.%[1]s.envSecret or backup.%[1]s.serviceAccountName to an identity with deploy/iam/backup-%[1]s.json" $command) }}
{{- end }}
{{- range $key := list "envSecret" "serviceAccountName" "googleCredentialsSecret" }}
{{- with get $role $key }}
{{- if has . (get $used $key) }}
{{- fail (printf "backup.%s.%s: other pods use %s; give it its own credentials, so that only the prune can delete from the backup" $command $key .) }}
{{- end }}
{{- $_ := set $used $key (append (get $used $key) .) }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $backup }}
{{- end }}
{{- end }}

{{/* The pods have their own name, so that the servers' selectors omit them. The argument is run or prune. */}}
{{- define "strandline.backupLabels" -}}
{app.kubernetes.io/name: strandline-backup, app.kubernetes.io/component: {{ . }}}
{{- end }}

{{/* A pod template without the servers' settings or credentials for the bucket and the catalog. The argument has root, command (run or prune) and args. */}}
{{- define "strandline.backupPod" -}}
{{- $image := .root.Values.image }}
{{- $backup := .root.Values.backup }}
{{- $role := get $backup .command }}
{{- $resources := dict "requests" (dict "cpu" "250m" "memory" "512Mi") "limits" (dict "memory" "2Gi") -}}
metadata:
  labels: {{ merge (include "strandline.backupLabels" .command | fromYaml) ($role.podLabels | default dict) | toJson }}
  {{- with $role.podAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  serviceAccountName: {{ $role.serviceAccountName | default "strandline-backup-pods" | quote }}
  automountServiceAccountToken: false
  enableServiceLinks: false # Strandline rejects STRANDLINE_PORT and the like as unknown settings
  {{- if eq .command "prune" }}
  restartPolicy: Never # a failed pod keeps its log
  {{- end }}
  securityContext: {runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534, fsGroup: 65534, seccompProfile: {type: RuntimeDefault}}
  {{- with $image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ quote . }}
    {{- end }}
  {{- end }}
  {{- range $key, $value := pick $role "nodeSelector" "tolerations" "affinity" }}
  {{ $key }}: {{ toJson $value }}
  {{- end }}
  containers:
    - name: {{ .command }}
      image: {{ $image.repository }}{{ with $image.tag }}:{{ . }}{{ end }}
      {{- with $image.pullPolicy }}
      imagePullPolicy: {{ . }}
      {{- end }}
      args:
        {{- concat (list "backup" .command) .args | toYaml | nindent 8 }}
      {{- $env := $role.env | default list }}
      {{- if $role.googleCredentialsSecret }}
      {{- $env = prepend $env (dict "name" "GOOGLE_APPLICATION_CREDENTIALS" "value" "/etc/strandline/google/credentials.json") }}
      {{- end }}
      {{- with $env }}
      env: {{ toJson . }}
      {{- end }}
      {{- with $role.envSecret }}
      envFrom: [{secretRef: {name: {{ quote . }}}}]
      {{- end }}
      securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
      resources: {{ $role.resources | default $resources | toJson }}
      {{- if eq .command "run" }}
      ports:
        - {name: metrics, containerPort: 8420}
      startupProbe: {httpGet: {path: /healthz, port: metrics, scheme: HTTPS}, periodSeconds: 5, failureThreshold: 60}
      livenessProbe: {httpGet: {path: /healthz, port: metrics, scheme: HTTPS}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
      {{- end }}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        {{- if eq .command "run" }}
        - {name: access, mountPath: /etc/strandline/access, readOnly: true}
        - {name: listener, mountPath: /etc/strandline/listener, readOnly: true}
        {{- end }}
        {{- if $role.googleCredentialsSecret }}
        - {name: google, mountPath: /etc/strandline/google, readOnly: true}
        {{- end }}
        {{- if $backup.caSecret }}
        - {name: ca, mountPath: /etc/strandline/tls, readOnly: true}
        {{- end }}
  volumes:
    - {name: tmp, emptyDir: {sizeLimit: {{ $role.tmpSize | default "5Gi" }}}}
    {{- if eq .command "run" }}
    - {name: access, secret: {secretName: {{ quote .root.Values.secrets.access }}, items: [{key: tokens, path: tokens}]}}
    - {name: listener, secret: {secretName: {{ quote .root.Values.secrets.tls }}, items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]}}
    {{- end }}
    {{- with $role.googleCredentialsSecret }}
    - {name: google, secret: {secretName: {{ quote . }}, items: [{key: credentials.json, path: credentials.json}]}}
    {{- end }}
    {{- with $backup.caSecret }}
    - {name: ca, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}}
    {{- end }}
{{- end }}
