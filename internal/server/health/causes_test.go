package health

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/internal/server/volumes"
	"github.com/strandline/strandline/segment"
)

// lapsed is a deployment in which the heartbeats and leases of the writers a and b are overdue.
func lapsed() *Status {
	st := recommended()
	st.Time, st.Standby, st.Members, st.Chains = time.Now(), &Standby{Names: "standby_a"}, nil, nil
	st.Untaken = &Untaken{Epoch: 1, Shards: []segment.Shard{0, 1}}
	for i, address := range []string{"a", "b"} {
		shard := segment.Shard(i)
		st.Members = append(st.Members, Member{Address: address, run: address, Volume: address, State: memberSilent, Shards: []segment.Shard{shard}})
		st.Chains = append(st.Chains, Chain{Epoch: 1, Shard: shard, Address: address})
		st.Volumes = append(st.Volumes, Volume{ID: address, Address: address, Verdict: volumes.Unknown, WriterDead: true})
	}
	return st
}

func judged(t *testing.T, st *Status) *Report {
	t.Helper()
	report, err := Process{}.Report(t.Context(), st, nil)
	if err != nil {
		t.Fatal(err)
	}
	return report
}

func TestTheCauseComesFirstAndOnlyStoppedWritersAreRestarted(t *testing.T) {
	t.Parallel()
	fast, slow := Dependencies{CatalogSeconds: 0.001, BucketSeconds: 0.03}, Dependencies{CatalogSeconds: 0.3}
	both := func(a, b Dependencies) map[string]Liveness {
		return map[string]Liveness{"a": {Run: "a", Dependencies: a}, "b": {Run: "b", Dependencies: b}}
	}
	for name, c := range map[string]struct {
		own     Dependencies
		alive   map[string]Liveness
		first   string
		stopped int
	}{
		"slow database":          {fast, both(slow, slow), "database is slow: 300ms", 0},
		"slow for one":           {fast, both(slow, fast), "database is slow for a:", 0},
		"slow bucket, one idle":  {fast, both(Dependencies{BucketSeconds: 2}, Dependencies{}), "bucket is slow: 2s", 0},
		"full disk":              {fast, both(slow, Dependencies{CatalogLacks: latency.NoDisk}), "disk is full", 0},
		"no connections":         {fast, both(fast, Dependencies{CatalogLacks: latency.NoConnections}), "connection slots", 0},
		"another role's commits": {fast, both(slow, Dependencies{CatalogLacks: latency.NoStandby}), "synchronous standby", 0},
		"older writers":          {slow, both(Dependencies{}, Dependencies{}), "database is slow:", 0},
		"writers out of reach":   {slow, nil, "database is slow:", 0},
		"one is dead":            {fast, map[string]Liveness{"a": {Run: "a", Dependencies: slow}}, "database is slow:", 1},
	} {
		st := lapsed()
		st.Unregistered = []string{"slot"}
		st.AddLiveness(c.own, c.alive)
		report := judged(t, st)
		verdict := report.Verdict()
		restarts := strings.Count(verdict, "Restart ") + strings.Count(verdict, "Start ")
		if !strings.Contains(report.Problems[0].What, c.first) || restarts != c.stopped || len(report.Volumes) != c.stopped {
			t.Errorf("%s: the departed volumes are %+v\n%s", name, report.Volumes, verdict)
		}
	}
}

func TestOnlyTheSameProcessCountsAsRunning(t *testing.T) {
	t.Parallel()
	st := lapsed()
	st.AddLiveness(Dependencies{}, map[string]Liveness{"a": {Run: "a"}, "b": {Run: "a later one"}})
	if verdict := judged(t, st).Verdict(); !strings.Contains(verdict, "at a is running") || strings.Count(verdict, "Restart it") != 1 {
		t.Error(verdict)
	}
}

func TestAHeartbeatSuppliesTheLatency(t *testing.T) {
	t.Parallel()
	for measured, want := range map[latency.Report]int{
		{Catalog: latency.SlowCatalog - 1, Bucket: latency.SlowBucket - 1}: 0,
		{Catalog: latency.SlowCatalog, Bucket: latency.SlowBucket}:         2,
	} {
		st := recommended()
		st.Members = []Member{{Address: "a", State: memberServing, latency: measured}}
		st.AddLiveness(Dependencies{}, nil)
		if report := judged(t, st); len(report.Problems) != want {
			t.Errorf("%+v: %s", measured, report.Verdict())
		}
	}
}

func TestSlownessIsLoggedWhenItBeginsAndEnds(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	log, warned := slog.New(slog.NewTextHandler(&out, nil)), slownessLog{}
	for _, seconds := range []float64{0.01, 0.3, 0.4, 0.01, 0.01} {
		warned.update(log, Dependencies{CatalogSeconds: seconds})
	}
	if text := out.String(); strings.Count(text, "WARN") != 1 || strings.Count(text, "dependency=database") != 2 {
		t.Error(text)
	}
}

func TestRunningWriterWithoutHeartbeatsOrShardsIsReported(t *testing.T) {
	t.Parallel()
	for run, want := range map[string]int{"same": 2, "another": 0} {
		st := recommended()
		st.Time = time.Now()
		var record volumes.Record
		record.ID, record.Address, record.Run = "volume", "cut-off", "same"
		st.addVolumes([]volumes.Record{record})
		if !slices.Contains(st.WriterAddresses(), "cut-off") {
			t.Fatal("the writer is not queried")
		}
		st.AddLiveness(Dependencies{}, map[string]Liveness{"a": {Run: "a", Dependencies: Dependencies{CatalogSeconds: 0.001}}, "cut-off": {Run: run, Dependencies: Dependencies{CatalogSeconds: 97}}})
		if verdict := judged(t, st).Verdict(); strings.Count(verdict, "cut-off") != want || strings.Contains(verdict, "per round trip") {
			t.Errorf("%s process: %s", run, verdict)
		}
	}
}

func TestKeptSlotIsOneProblem(t *testing.T) {
	t.Parallel()
	st, failure := recommended(), lostrows.ErrKept.Error()
	st.Stalls, st.Markers = []Stall{{Duty: "settle", Reason: failure}}, map[string]Markers{"settle": {LastError: failure}}
	if verdict := judged(t, st).Verdict(); strings.Count(verdict, failure) != 1 || strings.Contains(verdict, "no progress") {
		t.Error(verdict)
	}
}
