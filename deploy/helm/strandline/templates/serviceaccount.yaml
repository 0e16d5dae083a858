apiVersion: v1
kind: ServiceAccount
metadata:
  name: strandline
  {{- with .Values.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
