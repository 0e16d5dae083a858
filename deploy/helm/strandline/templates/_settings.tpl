{{/* The settings file of all pods. */}}
{{- define "strandline.settings" -}}
{{- include "strandline.checkSettings" . -}}
store:
{{- range .Values.store }}
  - {{ quote . }}
{{- else }}
{{- fail "set store to a list of buckets, such as [standard=s3://logs/prod?region=eu-central-1]" }}
{{- end }}
catalog: {{ include "strandline.catalog" . | quote }}
http: 0.0.0.0:8420
token-file: /etc/strandline/access/tokens
tls-cert: /etc/strandline/tls/tls.crt
tls-key: /etc/strandline/tls/tls.key
# For requests to other pods.
token-from: /etc/strandline/caller/token
ca: /etc/strandline/tls/ca.crt
{{- with (.Values.schemaRegistry).url }}
{{- if hasKey ($.Values.settings | default dict) "schema-registry" }}
{{- fail "remove schema-registry from settings: schemaRegistry.url sets it" }}
{{- end }}
schema-registry: {{ print . (empty $.Values.schemaRegistry.caSecret | ternary "" "?ca=/etc/strandline/registry-ca/ca.crt") | quote }}
{{- end }}
{{- with .Values.settings }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/*
Not empty if the settings may hold a password: before the @ of a URL, after a key that ends in
password, or after a percent-encoded query key. The settings file is then a Secret.
*/}}
{{- define "strandline.hasPassword" -}}
{{- $text := list .Values.catalog .Values.store .Values.settings | toRawJson }}
{{- if regexMatch `(?i)://([^"\\]|\\.)*:([^"\\]|\\.)*@|password("|\s|\\.)*[=:]|[?&][^=&"]*%` $text }}true{{ else if contains "@" ((.Values.schemaRegistry).url | default "") }}true{{ end }}
{{- end }}

{{/* kafka.external as JSON, or nothing if it is off. helm upgrade --reuse-values omits new defaults, so they are here too. */}}
{{- define "strandline.external" -}}
{{- if (.Values.kafka.external).enabled }}
{{- $external := merge (deepCopy .Values.kafka.external) (dict "type" "LoadBalancer" "nodePort" 30940 "trafficPolicy" "Cluster") }}
{{- if not .Values.kafka.enabled }}
{{- fail "kafka.external.enabled needs kafka.enabled" }}
{{- else if not $external.domain }}
{{- fail "set kafka.external.domain to the DNS domain in which outside clients find the writers, such as kafka.example.com" }}
{{- else if and (eq $external.type "LoadBalancer") (not $external.sourceRanges) }}
{{- fail "set kafka.external.sourceRanges to the clients' networks, or to [0.0.0.0/0] to admit any address" }}
{{- else if and (eq $external.type "NodePort") $external.sourceRanges }}
{{- fail "remove kafka.external.sourceRanges: node ports ignore it, so use the nodes' firewall" }}
{{- end }}
{{- toJson $external }}
{{- end }}
{{- end }}

{{/* Refuses the settings that ports, mounts and probes depend on. */}}
{{- define "strandline.checkSettings" -}}
{{- $settings := .Values.settings | default dict }}
{{- if and (.Values.zones).byOrdinal (not .Values.zones.enabled) }}
{{- fail "zones.byOrdinal needs zones.enabled" }}
{{- end }}
{{- range $section := list $settings $settings.writer $settings.reader $settings.auditor }}
{{- if and ($.Values.zones).enabled (hasKey ($section | default dict) "zone") }}
{{- fail "remove zone from settings: zones.enabled sets it for each writer" }}
{{- end }}
{{- range list "store" "catalog" "http" "token-file" "tls-cert" "tls-key" "token-from" "ca" "dir" "shards" "advertise" "otlp-grpc" "kafka" "kafka-advertise" "kafka-external" "kafka-external-advertise"
  "kafka-entry" "kafka-entry-advertise" "kafka-entry-shards" "kafka-relay-window"
  "kafka-client-ca" "kafka-principal-rules" "kafka-oidc-issuer" "kafka-oidc-audience" "kafka-oidc-claim"
  "kafka-oidc-audience-claim" "kafka-oidc-keys" "kafka-oidc-keys-token-from" "kafka-oidc-ca" "kafka-keep-sessions" }}
{{- if hasKey ($section | default dict) . }}
{{- fail (printf "remove %s from settings: the chart sets it, from the other values" .) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The catalog's URL, with the paths of the mounted CA and password file. */}}
{{- define "strandline.catalog" -}}
{{- $url := required "set catalog to a PostgreSQL URL, such as postgres://strandline@db:5432/strandline?sslmode=verify-full" .Values.catalog }}
{{- $files := list "passfile=/etc/strandline/password/pgpass" }}
{{- if .Values.secrets.databaseCA }}
{{- $files = prepend $files "sslrootcert=/etc/strandline/database/ca.crt" }}
{{- end }}
{{- range $files }}
{{- if not (regexMatch (printf "[?&]%s=" (splitList "=" . | first)) $url) }}
{{- $url = print $url (contains "?" $url | ternary "&" "?") . }}
{{- end }}
{{- end }}
{{- $url }}
{{- end }}
