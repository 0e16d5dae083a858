package rebuild_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func TestCompactionRecordsAnUnjournaledTrim(t *testing.T) {
	onSite(t, func(s *site) {
		s.compact() // the first checkpoint, which must not have the trim
		s.slot("a", "a", "a")
		from := s.want["a"][1].Pos
		stream := must(s.Direct.TrimStream(s.ctx, "a", from))
		s.want["a"] = s.want["a"][1:]
		teardown := must(s.Direct.Marker(s.ctx, catalog.DutyTeardown, catalog.StreamID(stream.ID)))
		s.ok(s.Direct.Postpone(s.ctx, teardown.MarkerRef, 12*time.Hour, ""))
		s.drain()
		s.recovers()
		if got := must(s.Catalog.Streams(s.ctx, "", 1))[0].LiveFrom; got != from {
			s.Errorf("the stream is live from %s, want %s", got, from)
		}
	})
}

// lateDeletion hides the deletion of the first chain's slots until its terms are read.
type lateDeletion struct {
	catalog.Catalog
	visible atomic.Bool
}

func (c *lateDeletion) Terms(ctx context.Context, chain segment.Chain) ([]catalog.TermRow, error) {
	if chain == firstChain {
		c.visible.Store(true)
	}
	return c.Catalog.Terms(ctx, chain)
}

func (c *lateDeletion) Chain(ctx context.Context, chain segment.Chain) (catalog.ChainRow, error) {
	row, err := c.Catalog.Chain(ctx, chain)
	if chain == firstChain && !c.visible.Load() {
		row.Trimmed = 1
	}
	return row, err
}

func TestSlotsDeletedDuringAQuarantineCheck(t *testing.T) {
	onSite(t, func(s *site) {
		cat := s.Direct
		s.use(verbs.Around(cat, func(ctx context.Context, v verbs.Verb, call func(context.Context) error) error {
			if v.Name == "AbsorbSlot" {
				return catalog.ErrAmbiguous
			}
			return call(ctx)
		}))
		must(s.open().Append(s.ctx, "a", []segment.Row{{Payload: []byte("uploaded")}}, localtier.AckLocal))
		s.abandon()
		time.Sleep(time.Hour) // the lease expires
		s.use(cat)
		s.Dir = "/other"
		s.slot("a")
		s.stop()
		s.rebuild()
		s.drain()
		s.use(&lateDeletion{Catalog: s.Direct})
		s.Dir = "/data"
		if rows := s.quarantined(); rows != 0 {
			s.Errorf("%d published rows are offered for salvage", rows)
		}
	})
}

func TestTrimRecordsKeepTheirKeysAcrossARebuild(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a")
		for n := range uint64(3) { // as if these records were written and erased
			s.ok(s.Direct.AdvanceJournal(s.ctx, firstChain, 1+n))
		}
		s.recovers()
		if next := must(s.Catalog.Chain(s.ctx, firstChain)).TrimJournal; next < 4 {
			s.Errorf("the next trim record reuses number %d", next)
		}
	})
}
