{{- if .Values.prometheusRule.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: strandline
  {{- with .Values.prometheusRule.labels }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- $rules := .Files.Get "rules.yaml" }}
  {{- if not (contains "groups:" $rules) }}
  {{- fail "the chart's rules.yaml has no rules; it must be a link to deploy/prometheus/rules.yaml, or a copy of it" }}
  {{- end }}
  {{- $rules | nindent 2 }}
{{- end }}
