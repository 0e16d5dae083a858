package telemetry

// chainLabels name a chain. Their number is bounded by the topology: shards an epoch, and
// epochs that are not through yet.
var chainLabels = []string{"epoch", "shard"}

func chainAnd(more ...string) []string { return append([]string{"epoch", "shard"}, more...) }

// writerTable is what only the owner of shards can tell.
func writerTable() []Group {
	from := []string{Up, Writer}
	return []Group{
		{Title: "Write-ahead log", From: from, Metrics: walTable()},
		{Title: "Owned shards", From: from, Metrics: shardTable()},
		{Title: "Database outages", From: from, Metrics: []Metric{
			{Name: "strandline_catalog_outage_seconds", Kind: Gauge, Unit: Seconds, Help: "Duration of this writer's current database outage, or 0."},
			{Name: "strandline_catalog_outage_appends_left_seconds", Kind: Gauge, Unit: Seconds, Help: "How much longer this writer accepts appends in that outage. 0 if a shard has stopped, or without an outage."},
			{Name: "strandline_shard_stored_slots", Kind: Gauge, Unit: None, Labels: chainLabels, Help: "Slots that were acknowledged from the bucket during a database outage, and are not in the catalog yet."},
		}},
		{Title: "Mirror", From: from, Metrics: []Metric{
			{Name: "strandline_mirror_enabled", Kind: Gauge, Unit: None, Help: "1 while mirroring is enabled in the catalog, as this writer last saw it."},
			{Name: "strandline_mirror_acks_total", Kind: Counter, Unit: None, Labels: chainLabels, Help: "Appends with ack=mirrored that needed no early upload."},
			{Name: "strandline_mirror_fallbacks_total", Kind: Counter, Unit: None, Labels: chainLabels, Help: "Appends with ack=mirrored that fell back to an upload, as for ack=shared. All do while mirroring is disabled."},
			{Name: "strandline_mirror_bytes", Kind: Gauge, Unit: Bytes, Labels: chainLabels, Help: "Bytes of unpublished rows that this writer keeps in the catalog. --mirror-max limits their sum."},
		}},
		{Title: "OTLP ingestion", From: from, Metrics: []Metric{
			{Name: "strandline_otlp_requests_total", Kind: Counter, Unit: None, Labels: []string{"outcome"}, Help: "HTTP and gRPC requests: taken (accepted), partial (some records rejected), refused (permanent error), later (retryable error)."},
			{Name: "strandline_otlp_deduplicated_records_total", Kind: Counter, Unit: None, Help: "Log records of repeated requests that --otlp-deduplicate acknowledged without storing them again."},
			{Name: "strandline_otlp_records_total", Kind: Counter, Unit: None, Labels: []string{"outcome"}, Help: "Log records: taken (durable, including retries) or rejected."},
		}},
		{Title: "Kafka listener", From: from, Metrics: []Metric{
			{Name: "strandline_kafka_connections", Kind: Gauge, Unit: None, Help: "Open Kafka connections.", optional: true},
			{Name: "strandline_kafka_pending_bytes", Kind: Gauge, Unit: Bytes, Help: "Memory held by Produce requests that are not acknowledged yet.", optional: true},
			{Name: "strandline_kafka_producers_fenced_total", Kind: Counter, Unit: None, Labels: []string{"cause"}, Help: "Transactional producers that were fenced other than by their timeout or a successor: requests-lost, requests-in-doubt, rows-in-doubt, offsets-in-doubt, no-coordinator, rebuild or operator.", optional: true},
			{Name: "strandline_kafka_requests_total", Kind: Counter, Unit: None, Labels: []string{"request"}, Help: "Kafka requests by name, such as Produce.", optional: true},
			{Name: "strandline_kafka_records_total", Kind: Counter, Unit: None, Labels: []string{"request"}, Help: "Records acknowledged by Produce, including retries, and returned by Fetch.", optional: true},
			{Name: "strandline_kafka_partition_errors_total", Kind: Counter, Unit: None, Labels: []string{"request", "code"}, Help: "Errors returned for a partition, by Kafka's numeric error code.", optional: true},
			{Name: "strandline_kafka_failed_logins_total", Kind: Counter, Unit: None, Labels: []string{"mechanism", "reason"}, Help: "Logins that were refused, or that the client must retry because the check was unavailable.", optional: true},
			{Name: "strandline_kafka_closed_connections_total", Kind: Counter, Unit: None, Labels: []string{"reason"}, Help: "Connections that the listener closed: limit, idle, slow, malformed, authentication, produce-failed, stale, isolated or internal.", optional: true},
			{Name: "strandline_kafka_entry_bytes_total", Kind: Counter, Unit: Bytes, Labels: []string{"route", "direction"}, Help: "Request and response bytes on this writer's shard ports, by route to the owner: local, same-zone (also if a zone is unset), cross-zone or bucket. Only the entry counts them, and it cannot see the client's own zone.", optional: true},
			{Name: "strandline_kafka_entry_shards_without_port", Kind: Gauge, Unit: None, Help: "Shards beyond --kafka-entry-shards, which clients of this entry cannot use.", optional: true},
			{Name: "strandline_kafka_entry_failures_total", Kind: Counter, Unit: None, Labels: []string{"reason"}, Help: "Failed attempts to relay a connection to a shard's owner: unreachable, refused, unsupported (too old, or without --kafka) or moved, which is normal while a shard moves.", optional: true},
			{Name: "strandline_kafka_entry_failing_owners", Kind: Gauge, Unit: None, Help: "Writers to which this entry keeps failing to relay connections.", optional: true},
			{Name: "strandline_kafka_relay_requests_total", Kind: Counter, Unit: None, Labels: []string{"op"}, Help: "Uploads (put) and downloads (get) of relay objects, including failed ones. The store metrics count them too.", optional: true},
			{Name: "strandline_kafka_relay_failures_total", Kind: Counter, Unit: None, Labels: []string{"op"}, Help: "Uploads of relay objects that failed or were too slow (put), whose messages cross zones instead, and failed downloads (get), which close their connections.", optional: true},
			{Name: "strandline_kafka_relay_memory_bytes", Kind: Gauge, Unit: Bytes, Help: "Memory held by messages that are being relayed.", optional: true},
			{Name: "strandline_kafka_relay_crossing_clients", Kind: Gauge, Unit: None, Help: "Clients that strandline status names because their large messages keep crossing zones despite --kafka-relay-window.", optional: true},
		}},
		{Title: "Shard assignment", From: from, Metrics: []Metric{
			{Name: "strandline_writers_live", Kind: Gauge, Unit: None, Help: "Responsive automatic writers, as this one sees them. 0 on a static writer."},
			{Name: "strandline_shards_waiting", Kind: Gauge, Unit: None, Help: "Shards without a responsive owner, as this automatic writer sees them."},
			{Name: "strandline_shard_handovers_total", Kind: Counter, Unit: None, Help: "Shards that this automatic writer handed to another."},
			{Name: "strandline_shard_failovers_total", Kind: Counter, Unit: None, Help: "Shards that this automatic writer took over without a handover."},
		}},
		{Title: "Writer disk", From: from, Metrics: []Metric{
			{Name: "strandline_quarantine_bytes", Kind: Gauge, Unit: Bytes, Help: "Bytes quarantined after a takeover. Salvage or delete them."},
			{Name: "strandline_quarantine_max_bytes", Kind: Gauge, Unit: Bytes, Help: "Quarantine size above which the writer is not ready (--quarantine-max)."},
			{Name: "strandline_left_behind_shards", Kind: Gauge, Unit: None, Help: "Shards with unpublished rows on this disk that no process serves. Checked every 5 minutes."},
			{Name: "strandline_left_behind_rows", Kind: Gauge, Unit: None, Help: "Readable unpublished rows on this disk in shards that no process serves."},
			{Name: "strandline_disk_free_bytes", Kind: Gauge, Unit: Bytes, Help: "Free space on the file system of --dir."},
			{Name: "strandline_disk_size_bytes", Kind: Gauge, Unit: Bytes, Help: "Size of the file system of --dir."},
			{Name: "strandline_disk_min_free_bytes", Kind: Gauge, Unit: Bytes, Help: "Free space below which appends are rejected (--min-free-disk); 0 disables the check."},
		}},
	}
}

func walTable() []Metric {
	return []Metric{
		{Name: "strandline_wal_appends_total", Kind: Counter, Unit: None, Labels: chainLabels, Help: "Frames appended since the log was opened."},
		{Name: "strandline_wal_rows_total", Kind: Counter, Unit: None, Labels: chainLabels, Help: "Rows appended since the log was opened."},
		{Name: "strandline_wal_appended_bytes_total", Kind: Counter, Unit: Bytes, Labels: chainLabels, Help: "Frame bytes appended since the log was opened."},
		{Name: "strandline_wal_refused_total", Kind: Counter, Unit: None, Labels: chainLabels, Help: "Appends rejected by the log's backpressure."},
		{Name: "strandline_wal_syncs_total", Kind: Counter, Unit: None, Labels: chainLabels, Help: "fdatasync calls."},
		{Name: "strandline_wal_sync_seconds", Kind: Histogram, Unit: Seconds, Labels: chainLabels, Help: "Duration of fdatasync calls.", made: counted},
		{Name: "strandline_wal_unflushed_bytes", Kind: Gauge, Unit: Bytes, Labels: chainLabels, Help: "Bytes appended but not yet fsynced or acknowledged; at most two segments."},
		{Name: "strandline_wal_disk_bytes", Kind: Gauge, Unit: Bytes, Labels: chainLabels, Help: "Durable bytes in local segments."},
		{Name: "strandline_wal_spare_bytes", Kind: Gauge, Unit: Bytes, Labels: chainLabels, Help: "Bytes in old segment files kept for reuse."},
		{Name: "strandline_wal_segment_count", Kind: Gauge, Unit: None, Labels: chainLabels, Help: "Local segment files."},
		{Name: "strandline_wal_segments_total", Kind: Counter, Unit: None, Labels: chainAnd("event"), Help: "Segments begun, sealed, removed, adopted (hydrated), recycled."},
		{Name: "strandline_wal_checkpoint_segment", Kind: Gauge, Unit: None, Labels: chainLabels, Help: "Segment number of the last CHECKPOINT; 0 before the first."},
		{Name: "strandline_wal_checkpoint_byte", Kind: Gauge, Unit: Bytes, Labels: chainLabels, Help: "Offset of the last CHECKPOINT in its segment."},
		{Name: "strandline_wal_recovery_seconds", Kind: Gauge, Unit: Seconds, Labels: chainLabels, Help: "Duration of log recovery at startup."},
		{Name: "strandline_wal_corrupt_frames_total", Kind: Counter, Unit: None, Labels: chainLabels, Help: "Corrupt frames found in local files while serving. Corruption found at startup exits with code 3 instead."},
		{Name: "strandline_wal_rollbacks_total", Kind: Counter, Unit: None, Labels: chainLabels, Help: "Writes rolled back, for example on a full disk. Their rows were not acknowledged."},
		{Name: "strandline_wal_poisoned", Kind: Gauge, Unit: None, Labels: chainLabels, Help: "1 after a failed fsync. The shard acknowledges nothing until the writer restarts."},
		{Name: "strandline_wal_index_failures_total", Kind: Counter, Unit: None, Labels: chainLabels, Help: "Failed writes of index.json. They slow the next startup and lose no rows."},
	}
}

func shardTable() []Metric {
	return []Metric{
		{Name: "strandline_shard_state", Kind: Gauge, Unit: None, Labels: chainAnd("state"), Help: "1 for the shard's current state (serving, lease-lost, fenced, halted, closed), 0 for the others."},
		{Name: "strandline_shard_stalled", Kind: Gauge, Unit: None, Labels: chainLabels, Help: "1 while pending rows have made no progress towards the bucket for a minute."},
		{Name: "strandline_shard_term", Kind: Gauge, Unit: None, Labels: chainLabels, Help: "Ownership term. It increases on every restart and takeover."},
		{Name: "strandline_shard_next_seq", Kind: Gauge, Unit: None, Labels: chainLabels, Help: "Sequence number of the next row."},
		{Name: "strandline_shard_lease_seconds", Kind: Gauge, Unit: Seconds, Labels: chainLabels, Help: "Time left on the lease. Below 0, appends are rejected unless --ack-after-lease is set."},
		{Name: "strandline_shard_unpublished_bytes", Kind: Gauge, Unit: Bytes, Labels: chainLabels, Help: "Bytes on this writer's disk that the catalog has not registered."},
		{Name: "strandline_shard_unpublished_segments", Kind: Gauge, Unit: None, Labels: chainLabels, Help: "Segments on this writer's disk that the catalog has not registered."},
		{Name: "strandline_shard_last_absorbed_timestamp_seconds", Kind: Gauge, Unit: Seconds, Labels: chainLabels, Help: "When this writer last registered a slot in the catalog; 0 if none since startup."},
		{Name: "strandline_shard_hydrate_slots", Kind: Gauge, Unit: None, Labels: chainAnd("state"), Help: "Slots downloaded to the local disk (done) and to be downloaded (wanted)."},
		{Name: "strandline_shard_producer_window_seconds", Kind: Gauge, Unit: Seconds, Labels: chainLabels, Help: "Age up to which the shard recognises every retry. Below 300, older retries may be stored twice."},
		{Name: "strandline_shard_owed_copies", Kind: Gauge, Unit: None, Labels: chainLabels, Help: "Slot copies still missing from other buckets of the set."},
		{Name: "strandline_consumers", Kind: Gauge, Unit: None, Labels: chainLabels, Help: "Durable consumers of the shard."},
		{Name: "strandline_cursor_lag_rows", Kind: Gauge, Unit: None, Labels: chainAnd("cursor"), Help: "Rows not yet registered in the catalog (absorbed) or not yet acknowledged by the slowest consumer (consumer)."},
		{Name: "strandline_cursor_lag_seconds", Kind: Gauge, Unit: Seconds, Labels: chainAnd("cursor"), Help: "Age of the oldest pending item, or 0: a sealed segment not in the catalog (absorbed), a local segment unread by the slowest consumer (consumer), an uncompacted slot (rewritten), a slot marked for deletion (trimmed)."},
	}
}
