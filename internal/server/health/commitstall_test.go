package health

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/server/volumes"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func TestAMissingStandbyIsReportedWithoutItsEffects(t *testing.T) {
	t.Parallel()
	for missing, want := range map[bool]struct{ problems, volumes int }{true: {3, 1}, false: {11, 2}} {
		st := recommended()
		st.Time, st.Auditors, st.Standby = time.Now(), 0, &Standby{Names: "standby_a", Missing: missing}
		st.Members = []Member{{Address: "a", State: memberSilent, Shards: []segment.Shard{0}}}
		st.Untaken, st.NotReady = &Untaken{Epoch: 1, Shards: []segment.Shard{0}}, map[string]string{"a": "heartbeats fail"}
		st.Mirror = &Mirror{Shards: []MirroredShard{{Rows: 1}}}
		st.Volumes = []Volume{{Verdict: volumes.Unknown, WriterDead: true}, {Verdict: volumes.Keep, Stopped: st.Time}}
		st.Shards = []Shard{{State: localtier.StateLeaseLost}, {Shard: 1, State: localtier.StateServing, LastError: "timeout", Stalled: "timeout"}}

		// The standby explains neither of these.
		st.Shards = append(st.Shards, Shard{Shard: 2, State: localtier.StateHalted})
		st.AddSilent("b", errors.New("connection refused"))

		report, err := Process{}.Report(t.Context(), st, catalog.ErrUnavailable)
		if err != nil {
			t.Fatal(err)
		}
		verdict := report.Verdict()
		if len(report.Problems) != want.problems || len(report.Volumes) != want.volumes {
			t.Errorf("missing %v: volumes %+v\n%s", missing, report.Volumes, verdict)
		}
		if !strings.Contains(verdict, "halted") || !strings.Contains(verdict, "refused") {
			t.Errorf("missing %v: an unrelated problem is hidden:\n%s", missing, verdict)
		}
	}
}
