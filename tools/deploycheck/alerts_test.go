package deploycheck

import (
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql/promqltest"
)

// case of an alert: series on which it fires after its wait, and series on which it must
// not. at is when it is looked at, beyond every rate's window.
type story struct{ fires, quiet []string }

const (
	shard    = `{instance="w",epoch="1",shard="0"`
	horizon  = 400 // samples: 200 minutes
	constant = "x400"
)

func one(name, labels, values string) string { return name + labels + "} " + values }

func mirroring(instance, enabled, acks, fallbacks string) []string {
	labels := `{instance="` + instance + `"`
	return []string{
		one("strandline_mirror_enabled", labels, enabled+constant),
		one("strandline_mirror_acks_total", labels, acks+constant), one("strandline_mirror_fallbacks_total", labels, fallbacks+constant),
	}
}

func outage(instance, lasted, left string) []string {
	labels := `{instance="` + instance + `"`
	return []string{
		one("strandline_catalog_outage_seconds", labels, lasted+constant), one("strandline_catalog_outage_appends_left_seconds", labels, left+constant),
	}
}

// stories has one of each alert; TestAlertsFire fails for an alert without.
var stories = map[string]story{
	"StrandlineDown":           {[]string{`up{job="strandline",instance="w"} 0` + constant}, []string{`up{job="strandline",instance="w"} 1` + constant}},
	"StrandlineCatalogStale":   {[]string{`strandline_catalog_stale{instance="r"} 1` + constant}, []string{`strandline_catalog_stale{instance="r"} 0` + constant}},
	"StrandlineNotReady":       {[]string{`strandline_ready{instance="w"} 0` + constant}, []string{`strandline_ready{instance="w"} 1` + constant}},
	"StrandlineLogPoisoned":    {[]string{one("strandline_wal_poisoned", shard, "1"+constant)}, []string{one("strandline_wal_poisoned", shard, "0"+constant)}},
	"StrandlineShardFenced":    {states("fenced"), append(states("fenced"), `strandline_writers_live{instance="w"} 3`+constant)},
	"StrandlineShardHalted":    {states("halted"), states("fenced")},
	"StrandlineLeaseLost":      {states("lease-lost"), states("serving")},
	"StrandlineShardOwnerless": {[]string{`strandline_chains{state="ownerless"} 1` + constant, `strandline_chains{state="owned"} 3` + constant}, []string{`strandline_chains{state="ownerless"} 0` + constant, `strandline_chains{state="owned"} 4` + constant}},
	"StrandlineFailoverWaiting": {
		[]string{`strandline_shards_waiting{instance="w"} 2` + constant},
		[]string{`strandline_shards_waiting{instance="w"} 0` + constant},
	},
	"StrandlineBackupStale": {
		[]string{newestSnapshot("b", "600"+constant)},
		[]string{newestSnapshot("b", "0+30"+constant)},
	},
	"StrandlineBackupPruneOverdue": {
		[]string{newestSnapshot("b", "130000+30"+constant), lastPrune("b", "1"+constant)},
		[]string{newestSnapshot("b", "86400+30"+constant), lastPrune("b", "1"+constant)},
	},
	"StrandlineBackupSourceDamaged": {
		[]string{`strandline_backup_damaged_objects{instance="b"} 1` + constant},
		[]string{`strandline_backup_damaged_objects{instance="b"} 0` + constant},
	},
	"StrandlineFailoverRepeated": {
		[]string{`strandline_shard_failovers_total{instance="w"} 0+1` + constant, `strandline_writers_live{instance="w"} 2` + constant},
		[]string{`strandline_shard_failovers_total{instance="w"} 9` + constant, `strandline_writers_live{instance="w"} 2` + constant},
	},
	"StrandlineDatabaseOutage": {
		outage("w", "60", "200"),
		slices.Concat(outage("healthy", "0", "0"), outage("brief", "5", "250")),
	},
	"StrandlineShardStalled": {
		[]string{one("strandline_shard_stalled", shard, "1"+constant)},
		[]string{one("strandline_shard_stalled", shard, "0"+constant)},
	},
	"StrandlineDutyStalled": {
		[]string{`strandline_duty_stalled{instance="a",duty="gc"} 1` + constant},
		[]string{`strandline_duty_stalled{instance="a",duty="gc"} 0` + constant},
	},
	"StrandlineRowsOnOneDisk": {
		[]string{one("strandline_cursor_lag_seconds", shard+`,cursor="absorbed"`, "0+30"+constant)},
		[]string{one("strandline_cursor_lag_seconds", shard+`,cursor="absorbed"`, "10"+constant), one("strandline_cursor_lag_seconds", shard+`,cursor="rewritten"`, "900"+constant)},
	},
	"StrandlineAppendsRefused": {
		[]string{`strandline_http_request_seconds_count{instance="w",route="POST /v1/streams/{stream}/rows",code="503"} 0+3` + constant},
		[]string{`strandline_http_request_seconds_count{instance="w",route="POST /v1/streams/{stream}/rows",code="200"} 0+3` + constant, `strandline_http_request_seconds_count{instance="w",route="GET /readyz",code="503"} 0+3` + constant},
	},
	"StrandlineServerErrors": {
		[]string{`strandline_http_request_seconds_count{instance="w",route="GET /v1/status",code="500"} 0+1` + constant},
		[]string{`strandline_http_request_seconds_count{instance="w",route="GET /v1/status",code="404"} 0+1` + constant},
	},
	"StrandlineLostObject":     {[]string{`strandline_lost_objects{instance="a"} 1` + constant}, []string{`strandline_lost_objects{instance="a"} 0` + constant}},
	"StrandlineLocalDamage":    {[]string{one("strandline_wal_corrupt_frames_total", shard, "1"+constant)}, []string{one("strandline_wal_corrupt_frames_total", shard, "0"+constant)}},
	"StrandlineQuarantine":     {[]string{`strandline_quarantine_bytes{instance="w"} 10` + constant}, []string{`strandline_quarantine_bytes{instance="w"} 0` + constant}},
	"StrandlineDiskNearlyFull": {disk("900", "10000", "500"), disk("5000", "10000", "500")},
	"StrandlineSlowFsync":      {slow("strandline_wal_sync_seconds_bucket", `instance="w",shard="0"`, "0.25", "1"), slow("strandline_wal_sync_seconds_bucket", `instance="w",shard="0"`, "0.001", "0.0025")},
	"StrandlineBucketExpires": {
		[]string{`strandline_expiring_buckets{instance="a"} 1` + constant},
		[]string{`strandline_expiring_buckets{instance="a"} 0` + constant},
	},
	"StrandlineBucketVersioned": {
		[]string{`strandline_versioned_buckets{instance="a"} 1` + constant},
		[]string{`strandline_versioned_buckets{instance="a"} 0` + constant},
	},
	"StrandlineReceiptOverdue": {
		[]string{`strandline_receipts_overdue{instance="a"} 1` + constant},
		[]string{`strandline_receipts_overdue{instance="a"} 0` + constant, `strandline_receipts_pending{instance="a"} 3` + constant},
	},
	"StrandlineMirrorFallback": {
		mirroring("w", "1", "0+300", "0+300"),
		slices.Concat(mirroring("disabled", "0", "0+0", "0+300"), mirroring("busy", "1", "0+30000", "0+300"), mirroring("quiet", "1", "0+0", "0+1")),
	},
	"StrandlineLagHigh": {
		[]string{`strandline_lag_seconds{instance="a",kind="group",name="g",topic="t"} 1000` + constant},
		[]string{`strandline_lag_seconds{instance="a",kind="cursor",name="c"} 600` + constant, `strandline_lag_seconds{instance="b",kind="cursor",name="c"} 600` + constant},
	},
	"StrandlineLagUnknown": {
		[]string{`strandline_lag_sample_failed{instance="a"} 1` + constant},
		[]string{`strandline_lag_sample_failed{instance="a"} 0` + constant, `strandline_lag_unknown_streams{instance="a",kind="cursor",name="c"} 0` + constant},
	},
	"StrandlineTransactionOpen": {
		[]string{`strandline_kafka_transaction_oldest_age_seconds{instance="a"} 900` + constant},
		[]string{`strandline_kafka_transaction_oldest_age_seconds{instance="a"} 60` + constant},
	},
	"StrandlineCatalogLostCommits": {
		[]string{`strandline_catalog_lost_commits{instance="a"} 1` + constant},
		[]string{`strandline_catalog_lost_commits{instance="a"} 0` + constant},
	},
	"StrandlineProducersFenced": {
		[]string{`strandline_kafka_producers_fenced_total{instance="w",cause="requests-lost"} 0x350 1x50`},
		[]string{
			`strandline_kafka_producers_fenced_total{instance="long-ago",cause="rebuild"} 3` + constant,
			`strandline_kafka_producers_fenced_total{instance="not-scraped",cause="rebuild"} 3x300 _x50 3x50`,
			`strandline_kafka_producers_fenced_total{instance="new",cause="rebuild"} _x350 0x50`,
		},
	},
	"StrandlineEntryFailing": {
		[]string{`strandline_kafka_entry_failing_owners{instance="w"} 1` + constant, `strandline_kafka_entry_shards_without_port{instance="w"} 0` + constant},
		[]string{`strandline_kafka_entry_failing_owners{instance="w"} 0` + constant, `strandline_kafka_entry_shards_without_port{instance="w"} 0` + constant},
	},
	"StrandlineRelayBypassed": {
		[]string{`strandline_kafka_relay_failures_total{instance="w",op="put"} 0+1` + constant},
		[]string{`strandline_kafka_relay_failures_total{instance="w",op="put"} 0x350 1x50`, `strandline_kafka_relay_crossing_clients{instance="w"} 0` + constant},
	},
	"StrandlineRowsStranded": {
		[]string{`strandline_stranded_last_safe_seq{instance="a",epoch="1",shard="0",writer="w"} 0` + constant},
		[]string{`strandline_stranded_shards{instance="a"} 0` + constant},
	},
	"StrandlineConsumerLag": {
		[]string{one("strandline_cursor_lag_seconds", shard+`,cursor="consumer"`, "0+30"+constant)},
		[]string{one("strandline_cursor_lag_seconds", shard+`,cursor="consumer"`, "60"+constant)},
	},
	"StrandlineRetentionHeldBack": {retained("100000", "99999", "30000"), retained("100000", "50", "30000")},
	"StrandlineSettleBehind": {
		[]string{one("strandline_cursor_lag_seconds", shard+`,cursor="rewritten"`, "0+60"+constant)},
		[]string{one("strandline_cursor_lag_seconds", shard+`,cursor="rewritten"`, "600"+constant)},
	},
	"StrandlineOldDebt":     {[]string{`strandline_duty_oldest_debt_seconds{instance="a",duty="gc"} 7200` + constant}, []string{`strandline_duty_oldest_debt_seconds{instance="a",duty="gc"} 10` + constant}},
	"StrandlineDutyFailing": {[]string{`strandline_duty_last_success_timestamp_seconds{instance="a",duty="gc"} 60` + constant}, []string{`strandline_duty_last_success_timestamp_seconds{instance="a",duty="gc"} 0+30` + constant, `strandline_duty_last_success_timestamp_seconds{instance="b",duty="gc"} 0` + constant}},
	"StrandlineNoAuditor":   {[]string{`up{job="strandline",instance="w"} 1` + constant}, []string{`strandline_auditors_live{instance="a"} 2` + constant}},
	"StrandlineCleaningBehind": {
		[]string{`strandline_cleaning_behind_seconds{instance="a"} 4000` + constant},
		[]string{`strandline_cleaning_behind_seconds{instance="a"} 600` + constant},
	},
	"StrandlineDeletesHeld": {[]string{`strandline_deletes_held{instance="a",reason="rolled-back"} 1` + constant}, []string{`strandline_deletes_held{instance="a",reason="rolled-back"} 0` + constant, `strandline_deletes_held{instance="a",reason="clock"} 1` + constant}},
	"StrandlineClockSkew":   {[]string{`strandline_deletes_held{instance="a",reason="clock"} 1` + constant}, []string{`strandline_deletes_held{instance="a",reason="clock"} 0` + constant}},
	"StrandlineBudgetStarved": {
		[]string{`strandline_budget_waited_seconds_total{instance="a"} 0+60` + constant, one("strandline_cursor_lag_seconds", shard+`,cursor="rewritten"`, "4000"+constant)},
		[]string{`strandline_budget_waited_seconds_total{instance="a"} 0+60` + constant, one("strandline_cursor_lag_seconds", shard+`,cursor="rewritten"`, "400"+constant)},
	},
	"StrandlineCatalogAway": {
		[]string{`strandline_catalog_verb_seconds_count{instance="w",verb="Chain",outcome="unavailable"} 0+2` + constant, `strandline_catalog_verb_seconds_count{instance="w",verb="Chain",outcome="ok"} 40` + constant},
		[]string{`strandline_catalog_verb_seconds_count{instance="w",verb="Chain",outcome="unavailable"} 0+2` + constant, `strandline_catalog_verb_seconds_count{instance="w",verb="Plan",outcome="ok"} 0+1` + constant},
	},
	"StrandlineCatalogNewer": {
		[]string{`strandline_catalog_verb_seconds_count{instance="w",verb="Chain",outcome="newer"} 0+2` + constant},
		[]string{`strandline_catalog_verb_seconds_count{instance="w",verb="Chain",outcome="newer"} 7` + constant, `strandline_catalog_verb_seconds_count{instance="w",verb="Chain",outcome="unavailable"} 0+1` + constant},
	},
	"StrandlineCatalogSlow": {slow("strandline_catalog_verb_seconds_bucket", `instance="w",verb="Plan",outcome="ok"`, "2.5", "5"), slow("strandline_catalog_verb_seconds_bucket", `instance="w",verb="Plan",outcome="ok"`, "0.001", "0.005")},
	"StrandlineDependencySlow": {
		[]string{`strandline_dependency_latency_seconds{instance="w",dependency="catalog"} 0.3` + constant},
		[]string{
			`strandline_dependency_latency_seconds{instance="w",dependency="catalog"} 0.1` + constant,
			`strandline_dependency_latency_seconds{instance="w",dependency="bucket"} 0.9` + constant,
		},
	},
	"StrandlineStoreAway": {
		[]string{`strandline_store_requests_total{instance="w",store="s",op="put",outcome="unavailable"} 0+2` + constant, `strandline_store_requests_total{instance="w",store="other",op="put",outcome="ok"} 0+1` + constant},
		[]string{`strandline_store_requests_total{instance="w",store="s",op="put",outcome="unavailable"} 0+2` + constant, `strandline_store_requests_total{instance="w",store="s",op="get",outcome="ok"} 0+1` + constant},
	},
	"StrandlineStoreThrottled": {[]string{`strandline_store_throttled_total{instance="w",store="s"} 0+90` + constant}, []string{`strandline_store_throttled_total{instance="w",store="s"} 0+1` + constant}},
	"StrandlineLeftBehind":     {[]string{`strandline_left_behind_shards{instance="w"} 2` + constant}, []string{`strandline_left_behind_shards{instance="w"} 0` + constant}},
	"StrandlineCopiesOwed":     {[]string{one("strandline_shard_owed_copies", shard, "3"+constant)}, []string{one("strandline_shard_owed_copies", shard, "0"+constant)}},
	"StrandlineCacheDamage":    {[]string{`strandline_object_cache_damage_total{instance="c",kind="poisoned"} 0+1` + constant}, []string{`strandline_object_cache_damage_total{instance="c",kind="poisoned"} 7` + constant}},
	"StrandlineTelemetryNotPushed": {
		[]string{`strandline_telemetry_exports_total{instance="w",signal="metrics",outcome="failed"} 0+1` + constant, `strandline_telemetry_exports_total{instance="w",signal="metrics",outcome="ok"} 5` + constant},
		[]string{`strandline_telemetry_exports_total{instance="w",signal="metrics",outcome="failed"} 0+1` + constant, `strandline_telemetry_exports_total{instance="w",signal="metrics",outcome="ok"} 0+1` + constant},
	},
}

// states is a shard in one of them.
func states(is string) (lines []string) {
	for _, s := range []string{"serving", "lease-lost", "fenced", "halted", "closed"} {
		v := "0"
		if s == is {
			v = "1"
		}
		lines = append(lines, one("strandline_shard_state", shard+`,state="`+s+`"`, v+constant))
	}
	return lines
}

func disk(free, size, least string) []string {
	return []string{
		`strandline_disk_free_bytes{instance="w"} ` + free + constant, `strandline_disk_size_bytes{instance="w"} ` + size + constant,
		`strandline_disk_min_free_bytes{instance="w"} ` + least + constant,
	}
}

// slow is a histogram whose values all lie between two bounds.
func slow(name, labels, below, above string) []string {
	return []string{
		name + "{" + labels + `,le="` + below + `"} 0` + constant,
		name + "{" + labels + `,le="` + above + `"} 0+9` + constant,
		name + "{" + labels + `,le="+Inf"} 0+9` + constant,
	}
}

func retained(rows, behind, seconds string) []string {
	return []string{
		one("strandline_chain_retained_rows", shard, rows+constant), one("strandline_cursor_lag_rows", shard+`,cursor="consumer"`, behind+constant),
		one("strandline_cursor_lag_seconds", shard+`,cursor="consumer"`, seconds+constant),
	}
}

// TestAlertsFire evaluates each rule as Prometheus does: it fires if its expression held at
// every evaluation of its wait.
func TestAlertsFire(t *testing.T) {
	e := engine(t)
	at := moment(horizon * step * 9 / 10)
	told := map[string]bool{}
	for _, a := range alerts(t) {
		told[a.name] = true
		s, ok := stories[a.name]
		if !ok {
			t.Errorf("%s has no story", a.name)
			continue
		}
		t.Run(a.name, func(t *testing.T) {
			for fires, lines := range map[bool][]string{true: s.fires, false: s.quiet} {
				storage := promqltest.LoadedStorage(t, load(lines...))
				steps, hits, last := window(t, e, storage, a.expr, at.Add(-a.wait), at)
				if got := hits == steps; got != fires {
					t.Errorf("fires: %t, want %t: %d of %d evaluations, last %v", got, fires, hits, steps, last)
				}
				if !fires && hits > 0 {
					t.Errorf("pending on what is quiet: %v", last)
				}
			}
		})
	}
	for name := range stories {
		if !told[name] {
			t.Errorf("%s is a story of no alert", name)
		}
	}
	if at.Before(moment(2 * time.Hour)) {
		t.Error("looked at before the windows are full")
	}
}

func TestFencingBeforeTheFirstScrapeAlerts(t *testing.T) {
	all := alerts(t)
	fenced := all[slices.IndexFunc(all, func(a alert) bool { return a.name == "StrandlineProducersFenced" })]
	storage := promqltest.LoadedStorage(t, load(`strandline_kafka_producers_fenced_total{instance="w",cause="no-coordinator"} _x350 4x50`))
	at := moment(360 * step)
	if _, hits, _ := window(t, engine(t), storage, fenced.expr, at, at); hits == 0 {
		t.Error("the alert ignores a counter that was never seen at 0")
	}
}
