# Alerts of a Strandline deployment. Each has a section of its own in docs/operations.md.
# StrandlineDown expects the scrape job to be called strandline; no other rule looks at job names.
groups:
  - name: strandline
    rules:
      - alert: StrandlineDown
        expr: >-
          up{job="strandline"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Prometheus cannot scrape {{ $labels.instance }}.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinedown
      - alert: StrandlineNotReady
        expr: >-
          strandline_ready == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} is failing its /readyz check.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinenotready
      - alert: StrandlineCatalogStale
        expr: >-
          max(strandline_catalog_stale) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'The catalog has lost commits. Stop all processes and run strandline rebuild.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinecatalogstale
      - alert: StrandlineCatalogLostCommits
        expr: >-
          max(strandline_catalog_lost_commits) == 1
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'The database lost commits that it had acknowledged. Records or transactions may be missing.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinecataloglostcommits
      - alert: StrandlineLogPoisoned
        expr: >-
          strandline_wal_poisoned > 0
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'An fsync failed on shard {{ $labels.shard }} of {{ $labels.instance }}. Appends are rejected until the writer restarts.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinelogpoisoned
      - alert: StrandlineShardFenced
        # An automatic writer recovers by itself. Other alerts report any rows to salvage.
        expr: >-
          strandline_shard_state{state="fenced"} == 1 unless on (job, instance) strandline_writers_live > 0
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'Another writer took over shard {{ $labels.shard }} from {{ $labels.instance }}.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlineshardfenced
      - alert: StrandlineShardHalted
        expr: >-
          strandline_shard_state{state="halted"} == 1
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'Shard {{ $labels.shard }} of {{ $labels.instance }} halted on corrupt or inconsistent data and needs an operator.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlineshardhalted
      - alert: StrandlineLeaseLost
        expr: >-
          strandline_shard_state{state="lease-lost"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Shard {{ $labels.shard }} of {{ $labels.instance }} could not renew its lease and is rejecting appends.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlineleaselost
      - alert: StrandlineShardOwnerless
        expr: >-
          max(strandline_chains{state="ownerless"}) > 0 unless on () min(strandline_catalog_outage_seconds) > 0
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} shards have no writer and cannot accept appends.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlineshardownerless
      - alert: StrandlineFailoverWaiting
        expr: >-
          max(strandline_shards_waiting) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} shards are waiting for an unresponsive writer.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinefailoverwaiting
      - alert: StrandlineFailoverRepeated
        expr: >-
          sum(changes(strandline_shard_failovers_total[30m])) > 2 * max(strandline_writers_live)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Shards keep failing over between writers.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinefailoverrepeated
      - alert: StrandlineShardStalled
        expr: >-
          strandline_shard_stalled == 1
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'Shard {{ $labels.shard }} of {{ $labels.instance }} has been unable to publish rows for over a minute.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlineshardstalled
      - alert: StrandlineRowsOnOneDisk
        expr: >-
          strandline_cursor_lag_seconds{cursor="absorbed"} > 120 unless ignoring (cursor) strandline_shard_stored_slots > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Shard {{ $labels.shard }} of {{ $labels.instance }} has had acknowledged rows only on its local disk for {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinerowsononedisk
      - alert: StrandlineAppendsRefused
        expr: >-
          sum by (instance, route) (rate(strandline_http_request_seconds_count{route=~"POST .*rows|POST /v1/logs",code="503"}[5m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} is rejecting {{ $labels.route }} with 503.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlineappendsrefused
      - alert: StrandlineServerErrors
        expr: >-
          sum by (instance, route) (rate(strandline_http_request_seconds_count{code="500"}[5m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} is returning 500 for {{ $labels.route }}.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlineservererrors
      - alert: StrandlineLostObject
        expr: >-
          strandline_lost_objects > 0
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'An object with live rows is missing from every bucket.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinelostobject
      - alert: StrandlineBucketExpires
        expr: >-
          strandline_expiring_buckets > 0
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'A lifecycle rule of a bucket deletes or archives live objects.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinebucketexpires
      - alert: StrandlineBucketVersioned
        expr: >-
          strandline_versioned_buckets > 0
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'A bucket has versioning enabled, so deleted data stays in it.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinebucketversioned
      - alert: StrandlineReceiptOverdue
        expr: >-
          strandline_receipts_overdue > 0
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'An erasure or a purge has missed its deadline, so its rows may still be stored.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinereceiptoverdue
      - alert: StrandlineLocalDamage
        expr: >-
          strandline_wal_corrupt_frames_total > 0
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} found a corrupt local segment in shard {{ $labels.shard }}.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinelocaldamage
      - alert: StrandlineRowsStranded
        expr: >-
          min by (epoch, shard, writer) (strandline_stranded_last_safe_seq)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Writer {{ $labels.writer }} may hold acknowledged rows of shard {{ $labels.shard }} after position {{ $labels.epoch }}.{{ $value | printf "%.0f" }} that are missing from the log.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinerowsstranded
      - alert: StrandlineMirrorFallback
        expr: >-
          sum by (instance) (rate(strandline_mirror_fallbacks_total[5m])) > 0.1
          and sum by (instance) (rate(strandline_mirror_fallbacks_total[5m])) > 0.1 * sum by (instance) (rate(strandline_mirror_acks_total[5m]))
          and on (instance) strandline_mirror_enabled == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Mirrored appends on {{ $labels.instance }} keep waiting for the bucket, which is slower and costs more.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinemirrorfallback
      - alert: StrandlineLagHigh
        expr: >-
          max by (kind, name, topic) (last_over_time(strandline_lag_seconds[3m])) > 900
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The {{ $labels.kind }} {{ $labels.name }} has left a record unread for {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinelaghigh
      - alert: StrandlineLagUnknown
        expr: >-
          sum(strandline_lag_unknown_streams) > 0 or max(strandline_lag_sample_failed) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The lag of some groups or cursors cannot be measured, so a stalled consumer may raise no alert.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinelagunknown
      - alert: StrandlineTransactionOpen
        expr: >-
          max(strandline_kafka_transaction_oldest_age_seconds) > 600
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'A Kafka transaction has been open for {{ $value | humanizeDuration }}, and readers of committed records wait for it.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinetransactionopen
      - alert: StrandlineProducersFenced
        # The second line covers a new writer that fences producers before its first scrape.
        expr: >-
          sum by (cause) (increase(strandline_kafka_producers_fenced_total[15m])) > 0
          or sum by (cause) (strandline_kafka_producers_fenced_total unless last_over_time(strandline_kafka_producers_fenced_total[1h] offset 15m)) > 0
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'Transactional producers were fenced ({{ $labels.cause }}). Their applications may have stopped or lost a transaction.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlineproducersfenced
      - alert: StrandlineEntryFailing
        # An entry notices a failing owner only while clients try to connect.
        expr: >-
          strandline_kafka_entry_shards_without_port > 0
          or max_over_time(strandline_kafka_entry_failing_owners[2m]) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Clients of the Kafka entry on {{ $labels.instance }} cannot use some shards.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlineentryfailing
      - alert: StrandlineRelayBypassed
        expr: >-
          max by (instance) (max_over_time(strandline_kafka_relay_crossing_clients[5m])) > 0
          or sum by (instance) (increase(strandline_kafka_relay_failures_total[10m])) > 5
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: 'Kafka traffic at {{ $labels.instance }} keeps crossing zones instead of going through the bucket.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinerelaybypassed
      - alert: StrandlineQuarantine
        expr: >-
          strandline_quarantine_bytes > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has {{ $value | humanize1024 }}B of quarantined rows to salvage or delete.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinequarantine
      - alert: StrandlineDiskNearlyFull
        expr: >-
          (strandline_disk_free_bytes < 2 * strandline_disk_min_free_bytes) or (strandline_disk_free_bytes / strandline_disk_size_bytes < 0.1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The disk of {{ $labels.instance }} is nearly full. Appends are rejected below --min-free-disk.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinedisknearlyfull
      - alert: StrandlineSlowFsync
        expr: >-
          histogram_quantile(0.99, sum by (instance, le) (rate(strandline_wal_sync_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'p99 fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlineslowfsync
      - alert: StrandlineConsumerLag
        expr: >-
          max by (epoch, shard) (strandline_cursor_lag_seconds{cursor="consumer"}) > 900
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The slowest consumer of shard {{ $labels.shard }} is lagging by {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlineconsumerlag
      - alert: StrandlineRetentionHeldBack
        expr: >-
          ((max by (epoch, shard) (strandline_chain_retained_rows) - max by (epoch, shard) (strandline_cursor_lag_rows{cursor="consumer"})) < 10000) and (max by (epoch, shard) (strandline_cursor_lag_seconds{cursor="consumer"}) > 21600)
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: 'A stalled consumer is blocking retention on shard {{ $labels.shard }}.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlineretentionheldback
      - alert: StrandlineSettleBehind
        expr: >-
          max by (epoch, shard) (strandline_cursor_lag_seconds{cursor="rewritten"}) > 3600
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Compaction of shard {{ $labels.shard }} is lagging by {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinesettlebehind
      - alert: StrandlineDutyStalled
        expr: >-
          strandline_duty_stalled == 1 unless on () min(strandline_catalog_outage_seconds) > 0
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'The {{ $labels.duty }} job on {{ $labels.instance }} has made no progress for over a minute.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinedutystalled
      - alert: StrandlineOldDebt
        expr: >-
          max by (duty) (strandline_duty_oldest_debt_seconds) > 3600
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'The oldest {{ $labels.duty }} task is overdue by {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlineolddebt
      - alert: StrandlineDutyFailing
        expr: >-
          (time() - max by (duty) (strandline_duty_last_success_timestamp_seconds)) > 3600
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: 'The {{ $labels.duty }} job has not succeeded for {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinedutyfailing
      - alert: StrandlineNoAuditor
        expr: >-
          absent(strandline_auditors_live) or (max(strandline_auditors_live) == 0)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'No auditor is running, so compaction and garbage collection have stopped.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinenoauditor
      - alert: StrandlineCleaningBehind
        expr: >-
          max(strandline_cleaning_behind_seconds) > 3600
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'A partition of a compacted topic has been due for cleaning for over an hour.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinecleaningbehind
      - alert: StrandlineDeletesHeld
        expr: >-
          max by (reason) (strandline_deletes_held{reason!="clock"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Object deletion is paused: {{ $labels.reason }}.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinedeletesheld
      - alert: StrandlineClockSkew
        expr: >-
          max(strandline_deletes_held{reason="clock"}) == 1
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'A clock jumped or is skewed. Object deletion is paused for one read grace.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlineclockskew
      - alert: StrandlineBudgetStarved
        expr: >-
          (sum(rate(strandline_budget_waited_seconds_total[15m])) > 0.5) and (max(strandline_cursor_lag_seconds{cursor="rewritten"}) > 1800)
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: 'Compaction is lagging because of --budget-bytes or --budget-requests.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinebudgetstarved
      - alert: StrandlineDatabaseOutage
        expr: >-
          strandline_catalog_outage_appends_left_seconds and strandline_catalog_outage_seconds > 15
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'The database is unavailable to {{ $labels.instance }}. {{ if gt $value 0.0 }}Its appends continue for another {{ $value | humanizeDuration }}.{{ else }}Its appends have stopped.{{ end }}'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinedatabaseoutage
      - alert: StrandlineCatalogAway
        expr: >-
          sum by (instance) (rate(strandline_catalog_verb_seconds_count{outcome="unavailable"}[2m])) > 0 unless sum by (instance) (rate(strandline_catalog_verb_seconds_count{outcome="ok"}[2m])) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} cannot reach the catalog.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinecatalogaway
      - alert: StrandlineCatalogNewer
        expr: >-
          sum by (instance) (rate(strandline_catalog_verb_seconds_count{outcome="newer"}[5m])) > 0
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'A newer version migrated the catalog and {{ $labels.instance }} can no longer use it. Upgrade this process.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinecatalognewer
      - alert: StrandlineCatalogSlow
        expr: >-
          histogram_quantile(0.99, sum by (instance, le) (rate(strandline_catalog_verb_seconds_bucket{outcome="ok"}[5m]))) > 2.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'p99 catalog latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinecatalogslow
      - alert: StrandlineDependencySlow
        expr: >-
          strandline_dependency_latency_seconds{dependency="catalog"} >= 0.2 or strandline_dependency_latency_seconds{dependency="bucket"} >= 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: 'The {{ $labels.dependency }} takes {{ $value | humanizeDuration }} to respond to {{ $labels.instance }}.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinedependencyslow
      - alert: StrandlineStoreAway
        expr: >-
          sum by (instance, store) (rate(strandline_store_requests_total{outcome=~"unavailable|ambiguous|denied"}[2m])) > 0 unless sum by (instance, store) (rate(strandline_store_requests_total{outcome="ok"}[2m])) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} cannot access {{ $labels.store }}.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinestoreaway
      - alert: StrandlineStoreThrottled
        expr: >-
          sum by (store) (rate(strandline_store_throttled_total[5m])) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.store }} is throttling {{ $value | humanize }} requests per second.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinestorethrottled
      - alert: StrandlineLeftBehind
        expr: >-
          strandline_left_behind_shards > 0
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: 'The disk of {{ $labels.instance }} holds unpublished rows of {{ $value }} shards that no process serves from it.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlineleftbehind
      - alert: StrandlineCopiesOwed
        expr: >-
          strandline_shard_owed_copies > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} slot copies of shard {{ $labels.shard }} are missing from the bucket set.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinecopiesowed
      # The timestamp is 0 before the first snapshot. The range keeps the alert firing after the process is gone.
      - alert: StrandlineBackupStale
        expr: >-
          time() - max by (job, namespace) (max_over_time(strandline_backup_newest_snapshot_timestamp_seconds[1d])) > 900
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The backup has no recent snapshot.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinebackupstale
      # Both timestamps advance only with a round, so a long interval or a stopped backup does not fire this.
      - alert: StrandlineBackupPruneOverdue
        expr: >-
          max by (job, namespace) (max_over_time(strandline_backup_newest_snapshot_timestamp_seconds[1d]))
          - max by (job, namespace) (max_over_time(strandline_backup_last_prune_timestamp_seconds[1d]) > 0) > 36 * 3600
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'No prune of the backup has finished for 36 hours, so deleted data can remain past its deadline.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinebackuppruneoverdue
      - alert: StrandlineBackupSourceDamaged
        expr: >-
          strandline_backup_damaged_objects > 0
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'The backup found {{ $value }} corrupt objects in the source bucket.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinebackupsourcedamaged
      - alert: StrandlineCacheDamage
        expr: >-
          increase(strandline_object_cache_damage_total[15m]) > 0
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} found corrupt cache entries ({{ $labels.kind }}).'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinecachedamage
      - alert: StrandlineTelemetryNotPushed
        expr: >-
          sum by (instance, signal) (rate(strandline_telemetry_exports_total{outcome="failed"}[10m])) > 0 unless sum by (instance, signal) (rate(strandline_telemetry_exports_total{outcome="ok"}[10m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} cannot export {{ $labels.signal }} over OTLP.'
          runbook_url: https://github.com/strandline/strandline/blob/main/docs/operations.md#strandlinetelemetrynotpushed
