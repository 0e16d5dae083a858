package marks

import (
	"log/slog"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

type runningShard struct{ Shard }

func (runningShard) Ending() bool { return false }

func TestTimeLimitOfAMark(t *testing.T) {
	limittest.Limit{Usual: time.Second, Trips: 16}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		env := &shardenv.Env{
			Chain: segment.Chain{Epoch: 1}, Catalog: c.EmptyCatalog(t), Logger: slog.New(slog.DiscardHandler),
			Delays: func() latency.Delays { return c.Delays },
			WAL:    func() *wal.Log { return nil },
			Owner:  func() segment.UUID { return segment.UUID{2} },
			Term:   func() segment.Term { return 1 },
		}
		l := NewLocal(env, runningShard{}, NewStore(env))
		c.Stall()
		if err := l.Mark(t.Context()); err != nil {
			t.Errorf("a local append would fail: %v", err)
		}
		inTime := !l.failed.Load()
		if l.Retry(t.Context()); l.failed.Load() {
			t.Error("the retry failed")
		}
		return inTime
	})
}
