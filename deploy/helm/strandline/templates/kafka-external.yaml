{{- with $external := include "strandline.external" . | default "{}" | fromJson }}
{{- /* Ordinal -1 is the bootstrap Service. */}}
{{- range $ordinal := untilStep -1 (int $.Values.writer.replicas) 1 }}
{{- $name := lt $ordinal 0 | ternary "strandline-kafka" (print "strandline-kafka-" $ordinal) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  annotations:
    {{- /* Older versions of ExternalDNS read only the alpha annotation, and newer ones only the other. */}}
    {{- $host := print $name "." $external.domain }}
    {{- merge (dict "external-dns.alpha.kubernetes.io/hostname" $host "external-dns.kubernetes.io/hostname" $host) ($external.annotations | default dict) | toYaml | nindent 4 }}
spec:
  type: {{ $external.type }}
  externalTrafficPolicy: {{ $external.trafficPolicy }}
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- if lt $ordinal 0 }}
  selector: {{ include "strandline.labels" "writer" }}
  {{- else }}
  publishNotReadyAddresses: true # a writer that is starting or stopping can lead partitions
  selector: {statefulset.kubernetes.io/pod-name: strandline-writer-{{ $ordinal }}}
  {{- end }}
  ports:
    - {name: kafka, port: 9094, targetPort: kafka-external{{ if eq $external.type "NodePort" }}, nodePort: {{ add $external.nodePort 1 $ordinal }}{{ end }}}
{{- end }}
{{- end }}
