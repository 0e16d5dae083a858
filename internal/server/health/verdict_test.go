package health

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/retries"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func TestStatusVerdict(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	recent, old := now.Add(-2*time.Hour), now.Add(-48*time.Hour)
	deferred := func(attempts int) Markers {
		return Markers{LastError: retries.Deferral(catalog.Marker{Attempts: attempts}, errors.New("teardown")).Error()}
	}
	for name, tc := range map[string]struct {
		change  func(*Status)
		healthy bool
		want    string
	}{
		"idle":            {func(*Status) {}, true, "all rows uploaded"},
		"pending rows":    {func(s *Status) { s.Shards[0].NextSeq += 3 }, true, "3 rows waiting"},
		"embedded writer": {func(s *Status) { s.Shards = nil }, true, "unknown"},
		"old alarm":       {func(s *Status) { s.Alarms = []Alarm{{Time: old, Kind: "lost"}} }, true, "1 shard"},
		"work due":        {func(s *Status) { s.Markers["gc"] = Markers{Due: 1, Oldest: &now} }, true, "1 shard"},
		"long settle age": {func(s *Status) { s.Markers["settle"] = Markers{Due: 1, Oldest: &recent} }, true, "1 shard"},
		"salvaged":        {func(s *Status) { s.Quarantine = []Quarantine{{State: "salvaged"}} }, true, "1 shard"},
		"alarm":           {func(s *Status) { s.Alarms = []Alarm{{Time: now, Kind: "lost"}} }, false, "strandline fsck"},
		"forced delete":   {func(s *Status) { s.ForcedDeletes = []segment.Shard{0} }, false, "Start or replace"},
		"rows kept":       {func(s *Status) { s.Alarms = []Alarm{{Time: now, Kind: "delete-incomplete"}} }, false, "strandline events"},
		"resharding":      {func(s *Status) { s.Epochs[0].State = catalog.TopologyClosing }, false, "strandline topology set"},
		"no writer":       {func(s *Status) { s.Untaken = &Untaken{1, []segment.Shard{0}} }, false, "strandline writer"},
		"unreachable":     {func(s *Status) { s.Silent = map[string]string{"http://w": "refused"} }, false, "--server http://w"},
		"no token":        {func(s *Status) { s.AddSilent("http://w", TokenError{errors.New("401")}) }, false, "--token-from"},
		"upload fails":    {func(s *Status) { s.Shards[0].LastError = "denied" }, false, "denied"},
		"stalled":         {func(s *Status) { s.Shards[0].Stalled = "it hangs" }, false, "it hangs"},
		"stall is over":   {func(s *Status) { s.Stalls = []Stall{{Shards: []segment.Shard{0}}} }, true, "1 shard"},
		"job stalled":     {func(s *Status) { s.Stalls = []Stall{{Duty: "gc"}} }, false, "gc"},
		"wrong address":   {func(s *Status) { s.Members = []Member{{Address: "http://w", Unreachable: "refused"}} }, false, "--advertise http://w"},
		"halted":          {func(s *Status) { s.Shards[0].State = localtier.StateHalted }, false, "strandline fsck"},
		"fenced":          {func(s *Status) { s.Shards[0].State = localtier.StateFenced }, false, "strandline quarantine ls"},
		"lease lost":      {func(s *Status) { s.Shards[0].State = localtier.StateLeaseLost }, false, "catalog"},
		"no auditor":      {func(s *Status) { s.Auditors = 0 }, false, "strandline auditor"},
		"job fails":       {func(s *Status) { s.Markers["gc"] = Markers{LastError: "denied"} }, false, "denied"},
		"kept slot":       {func(s *Status) { s.Markers["settle"] = Markers{LastError: lostrows.ErrKept.Error()} }, false, "accept-loss"},
		"job overdue":     {func(s *Status) { s.Markers["gc"] = Markers{Due: 1, Oldest: &old} }, false, "48h"},
		"job deferred":    {func(s *Status) { s.Markers["gc"] = deferred(1) }, true, "1 shard"},
		"long deferral":   {func(s *Status) { s.Markers["gc"] = deferred(10) }, false, "overdue: teardown"},
		"failover waits": {func(s *Status) {
			s.Members = []Member{{State: memberSilent, Shards: []segment.Shard{0}, Local: []segment.Shard{0}, LeaseEnd: now.Add(90 * time.Second)}}
		}, false, "2026-03-01T12:01:30Z, in 1m30s"},
		"provisional quarantine": {func(s *Status) { s.Quarantine = []Quarantine{{State: "not judged yet", Provisional: true}} }, true, "1 shard"},
		"fenced automatic writer": {func(s *Status) {
			s.Shards[0].State, s.Members = localtier.StateFenced, []Member{{State: memberServing}}
		}, true, "1 shard"},
		"on a writer": {func(s *Status) { s.Members = []Member{{Quarantined: 2}} }, false, "2 quarantined rows"},
		"quarantine":  {func(s *Status) { s.Quarantine = []Quarantine{{State: "waits"}} }, false, "strandline salvage"},
	} {
		st := &Status{
			Time: now, Auditors: 1, Markers: map[string]Markers{},
			Epochs: []Epoch{{Epoch: 1, State: catalog.TopologyOpen, Shards: 1}},
			Chains: []Chain{{Epoch: 1, NextSeq: 5}},
			Shards: []Shard{{Epoch: 1, NextSeq: 5, State: localtier.StateServing}},
		}
		tc.change(st)
		report, err := Process{}.Report(t.Context(), st, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := report.Verdict(); strings.HasPrefix(got, "Healthy.") != tc.healthy || !strings.Contains(got, tc.want) {
			t.Errorf("%s: want healthy=%t and %q, got:\n%s", name, tc.healthy, tc.want, got)
		}
	}
}

func TestADeadWriterIsOneProblem(t *testing.T) {
	t.Parallel()
	dead, restarted := Member{Address: "http://w", State: memberSilent, Shards: []segment.Shard{0}}, Member{Address: "http://w", State: memberStandby}
	for want, members := range map[int][]Member{1: {dead}, 2: {restarted, dead}} {
		st := &Status{
			Auditors: 1, Members: members, Silent: map[string]string{"http://w": "refused"},
			Epochs: []Epoch{{Epoch: 1, State: catalog.TopologyOpen, Shards: 1}},
		}
		if got := st.problems(); len(got) != want {
			t.Errorf("members %+v: want %d problems, got %q", members, want, got)
		}
	}
}

func TestReportNamesItsServerAndItsOwnProblems(t *testing.T) {
	t.Parallel()
	st := &Status{Epochs: []Epoch{{Epoch: 1, State: catalog.TopologyOpen, Shards: 1}}, Quarantine: []Quarantine{{Dir: "/disk", State: "waits"}}}
	report, err := Process{Address: func() string { return "http://w" }}.Report(t.Context(), st, errors.New("disk full"))
	if err != nil {
		t.Fatal(err)
	}
	// The missing auditor is a problem of the deployment.
	own := report.Server.Problems
	if report.Server.Address != "http://w" || len(report.Problems) != 3 || len(own) != 2 ||
		!strings.Contains(own[0].What, "/disk") || !strings.Contains(own[1].What, "disk full") {
		t.Errorf("server %+v, problems %q", report.Server, report.Problems)
	}
}
