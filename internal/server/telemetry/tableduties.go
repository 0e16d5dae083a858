package telemetry

// dutyTable is what auditors do, and what they see of the deployment. Every auditor tells
// of the same deployment: take the max over them, not the sum.
func dutyTable() []Group {
	from := []string{Up, Auditor}
	return []Group{
		{Title: "Background jobs", From: from, Metrics: []Metric{
			{Name: "strandline_duty_runs_total", Kind: Counter, Unit: None, Labels: []string{"duty", "outcome"}, Help: "Background job runs that found work, by outcome (completed, failed)."},
			{Name: "strandline_duty_errors_total", Kind: Counter, Unit: None, Labels: []string{"duty"}, Help: "Runs and tasks that failed. Each is retried."},
			{Name: "strandline_duty_seconds", Kind: Histogram, Unit: Seconds, Labels: []string{"duty", "outcome"}, Help: "Duration of runs that found work, by outcome (worked, failed).", made: recorded},
			{Name: "strandline_duty_items_total", Kind: Counter, Unit: None, Labels: []string{"duty"}, Help: "Tasks, batches and objects processed."},
			{Name: "strandline_duty_outcomes_total", Kind: Counter, Unit: None, Labels: []string{"duty", "outcome"}, Help: "Items and parts of items processed, by outcome."},
			{Name: "strandline_duty_kept_total", Kind: Counter, Unit: None, Labels: []string{"duty", "reason"}, Help: "Items left in place, by reason.", eventual: true},
			{Name: "strandline_duty_moved_bytes_total", Kind: Counter, Unit: Bytes, Labels: []string{"duty", "way"}, Help: "Bytes copied through this process (process) or within the store (server-side)."},
			{Name: "strandline_duty_output_bytes_total", Kind: Counter, Unit: Bytes, Labels: []string{"duty"}, Help: "Bytes of objects written; for reap-check, bytes deleted."},
			{Name: "strandline_duty_requests_total", Kind: Counter, Unit: None, Labels: []string{"duty", "op"}, Help: "Store requests during the job's runs. Concurrent jobs count each other's requests."},
			{Name: "strandline_duty_last_success_timestamp_seconds", Kind: Gauge, Unit: Seconds, Labels: []string{"duty"}, Help: "Start of the last successful run, including idle runs; 0 if none."},
			{Name: "strandline_duty_stalled", Kind: Gauge, Unit: None, Labels: []string{"duty"}, Help: "1 while the job, or one of its tasks, has made no progress for a minute."},
			{Name: "strandline_duty_oldest_debt_seconds", Kind: Gauge, Unit: Seconds, Labels: []string{"duty"}, Help: "How long the oldest task has been due, by the database clock; 0 if none is due."},
			{Name: "strandline_duty_markers", Kind: Gauge, Unit: None, Labels: []string{"duty", "state"}, Help: "Queued tasks by state (due, waiting). Those of trim-check, reap-check and orphan wait for a grace period."},
		}},
		{Title: "Auditors", From: from, Metrics: []Metric{
			{Name: "strandline_auditors_live", Kind: Gauge, Unit: None, Help: "Auditors with an unexpired lease."},
			{Name: "strandline_deletes_held", Kind: Gauge, Unit: None, Labels: []string{"reason"}, Help: "1 while this auditor has paused deletion, by reason (clock, bucket-not-ours, rolled-back, unread)."},
			{Name: "strandline_rewriting_held", Kind: Gauge, Unit: None, Help: "1 while up has paused compaction because its bucket shares the disk of --dir and free space is below --min-free-disk."},
			{Name: "strandline_garbage_bytes", Kind: Gauge, Unit: Bytes, Labels: []string{"state"}, Help: "Dead bytes this auditor has seen since startup: awaiting deletion (grace), or in objects that also hold live rows (inner)."},
			{Name: "strandline_dead_bytes", Kind: Gauge, Unit: Bytes, Help: "Estimated size of the deleted rows that share an object or slot with live rows, in the whole deployment."},
			{Name: "strandline_dead_oldest_age_seconds", Kind: Gauge, Unit: Seconds, Help: "Age of the oldest dead bytes, or 0. It should stay below --gc-max-age plus three read graces."},
			{Name: "strandline_cleaning_due_partitions", Kind: Gauge, Unit: None, Help: "Partitions of compacted topics that are due for cleaning, in the whole deployment."},
			{Name: "strandline_cleaning_behind_seconds", Kind: Gauge, Unit: Seconds, Help: "The longest time that a partition has been due for cleaning, or 0."},
			{Name: "strandline_receipts_pending", Kind: Gauge, Unit: None, Help: "Receipts of erasures and purges that are pending, in the whole deployment."},
			{Name: "strandline_receipts_overdue", Kind: Gauge, Unit: None, Help: "Pending receipts whose deadline has passed."},
			{Name: "strandline_receipts_partial", Kind: Gauge, Unit: None, Help: "Receipts whose rows have left the buckets, but whose request did not search all that it named."},
			{Name: "strandline_lost_objects", Kind: Gauge, Unit: None, Help: "Objects with live rows that this auditor found in no bucket. Any value above 0 means data loss."},
			{Name: "strandline_versioned_buckets", Kind: Gauge, Unit: None, Help: "Buckets with versioning enabled, which keep deleted data. It is 0 with --accept-versioned."},
			{Name: "strandline_expiring_buckets", Kind: Gauge, Unit: None, Help: "Buckets with a lifecycle rule that deletes or archives live objects."},
			{Name: "strandline_budget_waited_seconds_total", Kind: Counter, Unit: Seconds, Help: "Total time compaction jobs waited for --budget-bytes and --budget-requests."},
			{Name: "strandline_budget_share", Kind: Gauge, Unit: None, Labels: []string{"of"}, Help: "This auditor's share of the budget per second (bytes, requests); 0 means unlimited."},
		}},
		{Title: "Deployment", From: from, Metrics: []Metric{
			{Name: "strandline_chains", Kind: Gauge, Unit: None, Labels: []string{"state"}, Help: "Shard logs by state: owned, ownerless (lease expired), closed."},
			{Name: "strandline_transit_bytes", Kind: Gauge, Unit: Bytes, Labels: chainLabels, Help: "Bytes in slots awaiting compaction. Finished chains are omitted."},
			{Name: "strandline_cursor_lag_slots", Kind: Gauge, Unit: None, Labels: chainAnd("cursor"), Help: "Registered slots not yet compacted (rewritten), marked for deletion (condemned) or deleted (trimmed)."},
			{Name: "strandline_chain_retained_rows", Kind: Gauge, Unit: None, Labels: chainLabels, Help: "Rows that retention has not expired, including offsets that an import or undelete skipped."},
			{Name: "strandline_catalog_lost_commits", Kind: Gauge, Unit: None, Help: "1 from when a process finds that the database lost acknowledged commits until an operator dismisses that."},
			{Name: "strandline_stranded_shards", Kind: Gauge, Unit: None, Help: "Shard failovers that may have left acknowledged local rows on the old disk, and are neither salvaged nor dismissed."},
			{Name: "strandline_stranded_last_safe_seq", Kind: Gauge, Unit: None, Labels: chainAnd("writer"), Help: "For each such failover, the last seq that the old writer published.", eventual: true},
			{Name: "strandline_mirror_oldest_age_seconds", Kind: Gauge, Unit: Seconds, Help: "Age of the oldest mirrored row that is not published yet, or 0. It normally stays near --segment-age."},
			{Name: "strandline_kafka_transaction_oldest_age_seconds", Kind: Gauge, Unit: Seconds, Help: "Age of the oldest open Kafka transaction, or 0."},
			{Name: "strandline_chains_read_timestamp_seconds", Kind: Gauge, Unit: Seconds, Help: "When the chain metrics were last read from the catalog."},
		}},
	}
}
