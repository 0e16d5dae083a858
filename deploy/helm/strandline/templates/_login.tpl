{{/* The writers' flags for client certificates and OAuth, as a JSON list. helm upgrade --reuse-values may omit both sections. */}}
{{- define "strandline.loginArgs" -}}
{{- include "strandline.checkLogin" . }}
{{- $certificates := .Values.kafka.clientCertificates | default dict }}
{{- $oidc := .Values.kafka.oidc | default dict }}
{{- $flags := dict
  "kafka-client-ca" (and $certificates.caSecret "/etc/strandline/kafka-client-ca/ca.crt")
  "kafka-principal-rules" $certificates.principalRules
  "kafka-oidc-issuer" $oidc.issuer
  "kafka-oidc-audience" (join "," $oidc.audience)
  "kafka-oidc-claim" $oidc.claim }}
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
{{- if and (or $certificates.caSecret $oidc.issuer) (not .Values.kafka.enabled) }}
{{- fail "kafka.clientCertificates and kafka.oidc need kafka.enabled" }}
{{- else if and $certificates.principalRules (not $certificates.caSecret) }}
{{- fail "kafka.clientCertificates.principalRules needs kafka.clientCertificates.caSecret" }}
{{- else if and $oidc.issuer (not $oidc.audience) }}
{{- fail "set kafka.oidc.audience to the accepted values of the tokens' aud claim, such as [strandline]" }}
{{- else if and (or $oidc.audience $oidc.claim $oidc.caSecret) (not $oidc.issuer) }}
{{- fail "set kafka.oidc.issuer to the issuer's URL, or remove the other values of kafka.oidc" }}
{{- end }}
{{- range .Values.writer.env }}
{{- if and $oidc.caSecret (eq .name "SSL_CERT_DIR") }}
{{- fail "remove SSL_CERT_DIR from writer.env: kafka.oidc.caSecret sets it" }}
{{- end }}
{{- end }}
{{- end }}
