{{/*
kafka.entry as JSON, or nothing if it is off. helm upgrade --reuse-values omits new defaults, so they are here too.
The result also has:
  exposed    true if the Service can be reached from outside the cluster
  podPort    the pods' bootstrap port
  portNames  the names of that port and those after it
*/}}
{{- define "strandline.entry" -}}
{{- if (.Values.kafka.entry).enabled }}
{{- $entry := merge (deepCopy .Values.kafka.entry) (dict "type" "ClusterIP" "trafficPolicy" "Cluster" "podPort" 9500) }}
{{- $_ := set $entry "exposed" (ne $entry.type "ClusterIP") }}
{{- $_ = set $entry "port" ($entry.port | default (eq $entry.type "NodePort" | ternary 30000 $entry.podPort)) }}
{{- if not (or $entry.host $entry.exposed) }}
{{- $_ = set $entry "host" (printf "strandline-entry.%s.svc" .Release.Namespace) }}
{{- end }}
{{- if not $entry.shards }}
{{- $_ = set $entry "shards" (include "strandline.defaultEntryShards" . | int) }}
{{- end }}
{{- $names := list "entry" }}
{{- range until (int $entry.shards) }}
{{- $names = append $names (print "shard-" .) }}
{{- end }}
{{- toJson (set $entry "portNames" $names) }}
{{- else if (.Values.kafka.entry).relayWindow }}
{{- fail "kafka.entry.relayWindow needs kafka.entry.enabled" }}
{{- end }}
{{- end }}

{{/*
The default of kafka.entry.shards. An existing Service keeps its ports, because shards may depend on them.
A new load balancer gets 16 to fit AWS's quotas, unless that is less than two shards per writer.
An upgrade that cannot see the cluster must assume the 32 of chart 0.5.0.
*/}}
{{- define "strandline.defaultEntryShards" -}}
{{- $existing := 0 }}
{{- range dig "spec" "ports" list (lookup "v1" "Service" .Release.Namespace "strandline-entry") }}
{{- if hasPrefix "shard-" (toString .name) }}
{{- $existing = add1 $existing }}
{{- end }}
{{- end }}
{{- $smallBalancer := and (eq (toString .Values.kafka.entry.type) "LoadBalancer") (le (int .Values.writer.replicas) 8) }}
{{- if $existing }}
{{- $existing }}
{{- else if not $smallBalancer -}}
32
{{- else if or .Release.IsInstall (hasKey (lookup "v1" "Pod" .Release.Namespace "") "items") -}}
16
{{- else -}}
32
{{- end }}
{{- end }}

{{/* Refuses an entry that clients could not use, or that is more open than its values suggest. */}}
{{- define "strandline.checkEntry" -}}
{{- $entry := include "strandline.entry" . | fromJson }}
{{- $settings := .Values.settings | default dict }}
{{- $drainDelay := pluck "drain-delay" ($settings.writer | default dict) $settings | first | toString }}
{{- if not .Values.kafka.enabled }}
{{- fail "kafka.entry.enabled needs kafka.enabled" }}
{{- else if not $entry.host }}
{{- fail "set kafka.entry.host to the name at which outside clients reach the Service, such as kafka.example.com" }}
{{- else if and (eq $entry.type "LoadBalancer") (not $entry.sourceRanges) }}
{{- fail "set kafka.entry.sourceRanges to the clients' networks, or to [0.0.0.0/0] to admit any address" }}
{{- else if and (ne $entry.type "LoadBalancer") $entry.sourceRanges }}
{{- fail "remove kafka.entry.sourceRanges, or set kafka.entry.type to LoadBalancer: other Services ignore it" }}
{{- else if and (eq $entry.trafficPolicy "Local") (not $entry.exposed) }}
{{- fail "kafka.entry.trafficPolicy Local needs kafka.entry.type LoadBalancer or NodePort" }}
{{- else if not (regexMatch "[1-9]" $drainDelay) }}
{{- fail "kafka.entry needs a drain-delay in settings, such as 10s: otherwise a stopping writer closes its ports while the Service still uses them" }}
{{- end }}
{{- end }}

{{/* Refuses a port range that is too short, or that is not free. */}}
{{- define "strandline.checkEntryPorts" -}}
{{- $entry := include "strandline.entry" . | fromJson }}
{{- $external := include "strandline.external" . | default "{}" | fromJson }}
{{- $first := int $entry.port }}
{{- $last := add $first $entry.shards }}
{{- if lt (int $entry.shards) 4 }}
{{- fail "raise kafka.entry.shards: each shard needs a port, and a deployment starts with 4 shards" }}
{{- else if gt $last 65535 }}
{{- fail (printf "lower kafka.entry.port or kafka.entry.shards: the last port would be %d, which is above 65535" $last) }}
{{- end }}
{{- $taken := dict "service.nodePort" (list (int .Values.service.nodePort)) }}
{{- if eq $external.type "NodePort" }}
{{- $_ := set $taken "kafka.external.nodePort" (untilStep (int $external.nodePort) (add $external.nodePort 1 .Values.writer.replicas | int) 1) }}
{{- end }}
{{- range $value, $ports := $taken }}
{{- range $ports }}
{{- if and (eq $entry.type "NodePort") (ge . $first) (le . $last) }}
{{- fail (printf "change kafka.entry.port or %s: both need the node port %d" $value .) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Refuses to relay unless every writer has a zone, because a writer without one would not start. */}}
{{- define "strandline.checkRelay" -}}
{{- if not (.Values.zones).enabled }}
{{- fail "kafka.entry.relayWindow needs zones.enabled" }}
{{- end }}
{{- with include "strandline.firstWithoutZone" . }}
{{- fail (printf "kafka.entry.relayWindow needs every writer's zone, but %s has none; add it to zones.byOrdinal, or set the window once the writers run" .) }}
{{- end }}
{{- end }}

{{/* The first writer that gets no zone despite zones.enabled, or nothing. */}}
{{- define "strandline.firstWithoutZone" -}}
{{- $listed := (.Values.zones).byOrdinal | default list | len }}
{{- $needsList := or $listed (semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version) }}
{{- if and (.Values.zones).enabled $needsList (lt $listed (int .Values.writer.replicas)) }}strandline-writer-{{ $listed }}{{ end }}
{{- end }}
