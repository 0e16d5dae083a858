package health

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/localtier"
)

func TestStallReachesOtherProcesses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cat := memory.New(memory.Options{Clock: time.Now})
		if _, err := cat.Init(t.Context(), uuid.New()); err != nil {
			t.Fatal(err)
		}
		dead := catalog.StateChange{Key: statetable.Stalls + "dead", Value: []byte(`[{"duty":"gc","reason":"old"}]`)}
		if _, err := cat.UpdateState(t.Context(), dead); err != nil {
			t.Fatal(err)
		}
		var reason atomic.Value
		reason.Store("")
		reporter := StallReporter{State: cat, Logger: slog.New(slog.DiscardHandler), Shards: func() []localtier.ShardStatus {
			return []localtier.ShardStatus{{Stalled: reason.Load().(string)}}
		}}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = reporter.Run(ctx) }()
		time.Sleep(stallRecordLife)
		for _, c := range []struct {
			reason            string
			problems, records int
		}{{"", 0, 1}, {"it hangs", 1, 1}, {"", 0, 0}} {
			reason.Store(c.reason)
			time.Sleep(stallCheckEvery + time.Second)
			stalls, err := readStalls(ctx, cat, time.Now())
			st := &Status{Stalls: stalls}
			st.mergeStalls(nil)
			records, _ := catalog.AllState(ctx, cat, statetable.Stalls)
			got := st.stallProblems()
			if err != nil || len(got) != c.problems || len(records) != c.records || len(got) > 0 && !strings.Contains(got[0].What, c.reason) {
				t.Errorf("%q: %v, %d records, %v", c.reason, got, len(records), err)
			}
		}
	})
}
