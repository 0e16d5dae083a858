{{/* The writers' flags for sessions, client certificates and OAuth, as a JSON list. helm upgrade --reuse-values may omit both sections. */}}
{{- define "strandline.loginArgs" -}}
{{- include "strandline.checkLogin" . }}
{{- $certificates := .Values.kafka.clientCertificates | default dict }}
{{- $oidc := .Values.kafka.oidc | default dict }}
{{- $flags := dict
  "kafka-client-ca" (and $certificates.caSecret "/etc/strandline/kafka-client-ca/ca.crt")
  "kafka-principal-rules" $certificates.principalRules
  "kafka-oidc-issuer" $oidc.issuer
  "kafka-oidc-audience" (join "," $oidc.audience)
  "kafka-oidc-claim" $oidc.claim
  "kafka-oidc-audience-claim" $oidc.audienceClaim
  "kafka-oidc-keys" (or $oidc.keysURL
    (and $oidc.keysSecret "/etc/strandline/oidc-keys/jwks.json")
    (and $oidc.keysFromCluster "https://kubernetes.default.svc/openid/v1/jwks"))
  "kafka-oidc-keys-token-from" (and $oidc.keysFromCluster "/etc/strandline/oidc-keys/token")
  "kafka-oidc-ca" (and $oidc.keysFromCluster "/etc/strandline/oidc-keys/ca.crt")
  "kafka-keep-sessions" (and .Values.kafka.keepSessions "true") }}
{{- $args := list }}
{{- range $flag, $value := $flags }}
{{- if $value }}
{{- /* Kubernetes expands $(NAME) in arguments, and reduces $$ to $. */}}
{{- $args = append $args (printf "--%s=%s" $flag (replace "$" "$$" $value)) }}
{{- end }}
{{- end }}
{{- toJson $args }}
{{- end }}

{{/* Refuses incomplete values, with which the writers would not start. */}}
{{- define "strandline.checkLogin" -}}
{{- $certificates := .Values.kafka.clientCertificates | default dict }}
{{- $oidc := .Values.kafka.oidc | default dict }}
{{- $keySources := compact (list $oidc.keysURL $oidc.keysSecret $oidc.keysFromCluster) }}
{{- if and (or $certificates.caSecret $oidc.issuer .Values.kafka.keepSessions) (not .Values.kafka.enabled) }}
{{- fail "kafka.clientCertificates, kafka.oidc and kafka.keepSessions need kafka.enabled" }}
{{- else if and $certificates.principalRules (not $certificates.caSecret) }}
{{- fail "kafka.clientCertificates.principalRules needs kafka.clientCertificates.caSecret" }}
{{- else if and $oidc.issuer (not $oidc.audience) }}
{{- fail "set kafka.oidc.audience to the accepted values of the tokens' aud claim, such as [strandline]" }}
{{- else if gt (len $keySources) 1 }}
{{- fail "set only one of keysURL, keysSecret and keysFromCluster in kafka.oidc" }}
{{- else if and $oidc.issuer (not $keySources) (not (regexMatch "^https://[^/@?# ]+(/[^?# ]*)?$" $oidc.issuer)) }}
{{- fail "discovery needs an https URL in kafka.oidc.issuer; correct it, or set kafka.oidc.keysURL" }}
{{- else if and (or $oidc.audience $oidc.claim $oidc.caSecret $oidc.audienceClaim $keySources) (not $oidc.issuer) }}
{{- fail "set kafka.oidc.issuer to the issuer's URL, or remove the other values of kafka.oidc" }}
{{- end }}
{{- range .Values.writer.env }}
{{- if and $oidc.caSecret (eq .name "SSL_CERT_DIR") }}
{{- fail "remove SSL_CERT_DIR from writer.env: kafka.oidc.caSecret sets it" }}
{{- end }}
{{- end }}
{{- end }}

{{/* The writers' volume with the issuer's keys, or with what fetching them needs. It is empty if they need none. */}}
{{- define "strandline.oidcKeysVolume" -}}
{{- $oidc := .Values.kafka.oidc | default dict }}
{{- if $oidc.keysSecret -}}
{name: oidc-keys, secret: {secretName: {{ quote $oidc.keysSecret }}, items: [{key: jwks.json, path: jwks.json}]}}
{{- else if $oidc.keysFromCluster -}}
{name: oidc-keys, projected: {sources: [{serviceAccountToken: {path: token}}, {configMap: {name: kube-root-ca.crt}}]}}
{{- end }}
{{- end }}
