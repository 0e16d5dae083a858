package chainread

import (
	"context"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/internal/server/memlimit"
)

func TestWaitingReadsAreSizedForTheHeap(t *testing.T) {
	r, heap := &Reader{}, memlimit.Of(128<<20)
	if r.Share(heap); r.mirrorTails.reader.heap != heap {
		t.Errorf("mirror tails are sized for a heap of %d bytes, want %d", r.mirrorTails.reader.heap, heap)
	}
}

type slowStreams struct {
	catalog.Catalog
	takes time.Duration
}

func (c slowStreams) Stream(ctx context.Context, _ string) (catalog.Stream, error) {
	return catalog.Stream{}, wakeup.Sleep(ctx, c.takes)
}

func TestTimeLimitOfAFollowersPoll(t *testing.T) {
	limittest.Limit{Usual: 10 * time.Second, Trips: 16, Requests: 4}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		r, of := &Reader{Catalog: slowStreams{takes: c.Takes}, Poll: time.Second, Delays: func() latency.Delays { return c.Delays }}, Selection{Stream: "s"}
		r.Share(memlimit.Current())
		defer r.tips.hold(of)()
		_, err := r.tips.get(t.Context(), of, 0)
		return err == nil
	})
}
