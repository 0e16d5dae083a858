{{- with .Values.catalogFailover }}
{{- include "strandline.hook" (dict "root" $ "name" "catalog-failover" "args" (list "catalog-failover" . "--yes") "weight" 1) }}
{{- end }}
