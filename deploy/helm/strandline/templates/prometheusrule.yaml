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
  {{- with include "strandline.backup" . | default "{}" | fromJson }}
  {{- /* StrandlineBackupStale must allow for a long interval. */}}
  {{- $seconds := mul (regexFind "[0-9]+" .every) (get (dict "s" 1 "m" 60 "h" 3600) (trunc -1 .every)) }}
  {{- $comparison := "snapshot_timestamp_seconds[1d])) > " }}
  {{- $rules = replace (print $comparison 900) (print $comparison (max 900 (mul 3 $seconds))) $rules }}
  {{- end }}
  {{- $rules | nindent 2 }}
{{- end }}
