package telemetry

// outsideTable is what a process asks of others: stores, catalog, object cache.
func outsideTable() []Group {
	return []Group{
		{Title: "Object stores", From: []string{Up, Writer, Auditor, Reader, Cache, Backup}, Metrics: storeTable()},
		{Title: "Catalog", From: []string{Up, Writer, Auditor, Reader}, Metrics: []Metric{
			{Name: "strandline_catalog_verb_seconds", Kind: Histogram, Unit: Seconds, Labels: []string{"verb", "outcome"}, Help: "Duration of catalog operations by name and outcome (ok or the error kind; newer means an unsupported schema version).", made: recorded},
			{Name: "strandline_catalog_stale", Kind: Gauge, Unit: None, Help: "1 while this process finds that the catalog has lost commits."},
			{Name: "strandline_catalog_connections", Kind: Gauge, Unit: None, Labels: []string{"state"}, Help: "Catalog connections by state (open, in-use, max)."},
			{Name: "strandline_catalog_connection_waits_total", Kind: Counter, Unit: None, Help: "Operations that waited for a PostgreSQL connection."},
			{Name: "strandline_catalog_connection_wait_seconds_total", Kind: Counter, Unit: Seconds, Help: "Time spent waiting for a PostgreSQL connection."},
			{Name: "strandline_dependency_latency_seconds", Kind: Gauge, Unit: Seconds, Labels: []string{"dependency"}, Help: "Recent time per PostgreSQL round trip (catalog) or bucket request (bucket), without queueing and transfers. It grows while all calls hang, and is 0 after 30 s without a call."},
		}},
		{Title: "Object cache client", From: []string{Up, Writer, Auditor, Reader}, Metrics: clientTable()},
		{Title: "Object cache instance", From: []string{Cache}, Metrics: instanceTable()},
		{Title: "Backup", From: []string{Backup}, Metrics: backupTable()},
	}
}

func storeTable() []Metric {
	store := []string{"store"}
	return []Metric{
		{Name: "strandline_store_requests_total", Kind: Counter, Unit: None, Labels: []string{"store", "op", "outcome"}, Help: "Request attempts, as billed, by outcome (ok or the error kind). not-found, exists and precondition are normal responses."},
		{Name: "strandline_store_request_seconds", Kind: Histogram, Unit: Seconds, Labels: []string{"store", "op"}, Help: "Duration of request attempts, excluding response bodies read afterwards.", made: counted},
		{Name: "strandline_store_bytes_total", Kind: Counter, Unit: Bytes, Labels: []string{"store", "direction"}, Help: "Bytes downloaded (in), uploaded (out) and copied within the store (copied)."},
		{Name: "strandline_store_retries_total", Kind: Counter, Unit: None, Labels: store, Help: "Request retries."},
		{Name: "strandline_store_throttled_total", Kind: Counter, Unit: None, Labels: store, Help: "Attempts throttled by the store."},
		{Name: "strandline_store_held_total", Kind: Counter, Unit: None, Labels: store, Help: "Attempts delayed or cancelled by the shared backoff."},
		{Name: "strandline_store_brake_seconds", Kind: Gauge, Unit: Seconds, Labels: store, Help: "Time left in the shared backoff."},
	}
}

func clientTable() []Metric {
	store := []string{"store"}
	return []Metric{
		{Name: "strandline_object_cache_client_events_total", Kind: Counter, Unit: None, Labels: []string{"store", "event"}, Help: "Cache client events: reads (served by an instance), fallbacks (served by the store), failures (instance errors), deletes, direct (deletes that bypassed the cache), evicted (late evictions), dropped.", optional: true},
		{Name: "strandline_object_cache_client_read_bytes_total", Kind: Counter, Unit: Bytes, Labels: store, Help: "Bytes served by cache instances.", optional: true},
		{Name: "strandline_object_cache_client_owed_keys", Kind: Gauge, Unit: None, Labels: store, Help: "Deleted keys awaiting eviction from a cache instance.", optional: true},
	}
}

func instanceTable() []Metric {
	return []Metric{
		{Name: "strandline_object_cache_bytes", Kind: Gauge, Unit: Bytes, Help: "Size of the cache files."},
		{Name: "strandline_object_cache_max_bytes", Kind: Gauge, Unit: Bytes, Help: "Cache size limit (--cache-bytes)."},
		{Name: "strandline_object_cache_blocks", Kind: Gauge, Unit: None, Help: "Cached blocks."},
		{Name: "strandline_object_cache_objects", Kind: Gauge, Unit: None, Labels: []string{"state"}, Help: "Objects cached or being fetched, by state (all, busy)."},
		{Name: "strandline_object_cache_hits_total", Kind: Counter, Unit: None, Help: "Blocks served from the cache."},
		{Name: "strandline_object_cache_hit_bytes_total", Kind: Counter, Unit: Bytes, Help: "Bytes served from the cache."},
		{Name: "strandline_object_cache_misses_total", Kind: Counter, Unit: None, Help: "Cache misses that waited for a store GET."},
		{Name: "strandline_object_cache_joined_total", Kind: Counter, Unit: None, Help: "Cache misses that shared a GET already in flight."},
		{Name: "strandline_object_cache_store_gets_total", Kind: Counter, Unit: None, Help: "GET requests sent to the store."},
		{Name: "strandline_object_cache_store_bytes_total", Kind: Counter, Unit: Bytes, Help: "Bytes downloaded from the store."},
		{Name: "strandline_object_cache_evictions_total", Kind: Counter, Unit: None, Help: "Blocks evicted to free space."},
		{Name: "strandline_object_cache_unkept_total", Kind: Counter, Unit: None, Labels: []string{"reason"}, Help: "Blocks served but not cached, by reason: disk (write failed), other."},
		{Name: "strandline_object_cache_damage_total", Kind: Counter, Unit: None, Labels: []string{"kind"}, Help: "Corrupt cache files (poisoned) and keys whose content changed (changed). Neither is served."},
		{Name: "strandline_object_cache_forgotten_total", Kind: Counter, Unit: None, Help: "Keys removed from the cache by deletes and evictions."},
		{Name: "strandline_object_cache_deleted_keys_total", Kind: Counter, Unit: None, Help: "Keys deleted from the store through this instance."},
	}
}
