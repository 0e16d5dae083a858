package health

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
)

func TestOutageIsOneProblem(t *testing.T) {
	for cause, c := range map[OutageCause]struct {
		err   error
		lacks latency.Shortage
	}{
		CauseUnreachable: {err: catalog.ErrUnavailable},
		CauseNoResponse:  {err: context.DeadlineExceeded},
		CauseConnections: {catalog.ErrUnavailable, latency.NoConnections},
		CauseStandby:     {catalog.ErrUnavailable, latency.NoStandby},
	} {
		for _, notReady := range []error{nil, localtier.ErrLeaseLost} {
			seen := &localtier.Outage{Since: time.Now(), Err: c.err, AppendsContinue: notReady == nil, Limit: localtier.LimitLease}
			st := &Status{
				Outage: OutageOf(seen, c.lacks, notReady), Incomplete: &Incomplete{}, Standby: &Standby{Missing: cause == CauseStandby},
				Dependencies: []Dependencies{{CatalogSeconds: 9, CatalogLacks: c.lacks}},
				Shards:       []Shard{{State: localtier.StateServing, LastError: "connection refused"}, {Shard: 1, State: localtier.StateLeaseLost}},
			}
			report, err := Process{}.Report(t.Context(), st, notReady)
			want := st.Outage.Problem
			if strings.Contains(want.What+want.Next, c.err.Error()) {
				t.Errorf("%s: /readyz, which needs no token, shows the database's error: %+v", cause, want)
			}
			if cause == CauseUnreachable {
				want.Next += " The latest error: " + c.err.Error()
			}
			if err != nil || len(report.Problems) != 1 || report.Problems[0] != want || st.Outage.Cause != cause {
				t.Errorf("%s: %v, %+v: %s", cause, err, st.Outage, report.Verdict())
			}
		}
	}
}

func TestUnreadyWriterPromisesNoAppends(t *testing.T) {
	diskFull := errors.New("the disk is full")
	o := OutageOf(&localtier.Outage{AppendsContinue: true, Until: time.Now(), Limit: localtier.LimitLease}, "", diskFull)
	if o.AppendsContinue || !o.AppendsUntil.IsZero() || o.Explains(diskFull) {
		t.Errorf("got %+v", o)
	}
}

func TestCatchUpIsNoProblem(t *testing.T) {
	slot := &witness.UnregisteredError{Key: "seg/key", Temporary: true}
	for _, responded := range []bool{true, false} {
		st := &Status{
			Auditors: 1, Epochs: []Epoch{{State: catalog.TopologyOpen, Shards: 1}},
			Unregistered: []string{slot.Key}, registering: []*witness.UnregisteredError{slot},
		}
		want := slot.Key
		if responded {
			st.Shards, want = []Shard{{State: localtier.StateServing, StoredSlots: 7}}, "7 uploaded slots"
		}
		report, err := Process{}.Report(t.Context(), st, nil)
		if err != nil || responded != (len(report.Problems) == 0) || !strings.Contains(report.Verdict(), want) {
			t.Errorf("responded: %t, %v: %s", responded, err, report.Verdict())
		}
	}
}

func TestJobsAfterAnOutageAreOneProblem(t *testing.T) {
	failed := "every attempt has failed: " + catalog.ErrUnavailable.Error()
	st := &Status{Stalls: []Stall{{Duty: "gc", Reason: failed}, {Duty: "sweep", Reason: failed}, {Duty: "settle", Reason: "denied"}}}
	if got := st.stallProblems(); len(got) != 2 || !strings.Contains(got[1].What, "settle") {
		t.Errorf("got %+v", got)
	}
}
