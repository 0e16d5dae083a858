package storedend

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// absorbWait is how long a read waits for an absorb, before it needs the owner.
	absorbWait                     = 5 * time.Second
	firstAbsorbPoll, maxAbsorbPoll = 5 * time.Millisecond, 250 * time.Millisecond
)

// Confirmer confirms the ends of one process's reads. It is safe for concurrent use.
type Confirmer struct {
	// Delays lengthen the wait for an absorb. They can be replaced before the first read.
	Delays func() latency.Delays

	catalog catalog.Catalog
	monitor *witness.Monitor
	probes  endProbes
}

// New returns a Confirmer. It makes no request.
func New(cat catalog.Catalog, classes objstore.Classes) *Confirmer {
	delays := func() latency.Delays { return latency.Delays{Catalog: cat.Server().Delay()} }
	return &Confirmer{Delays: delays, catalog: cat, monitor: witness.MonitorOf(cat, classes)}
}

// Needed reports whether any owner can have acknowledged a slot that a catalog lacks.
func Needed(cat catalog.Catalog) bool { return cat.Server().Separate() }

// ConfirmEnd returns nil once the catalog has every slot of a chain that was acknowledged before the call. The row must
// have been read during the caller's request. If stream is not empty, only slots that may have its rows count.
func (c *Confirmer) ConfirmEnd(ctx context.Context, row *catalog.ChainRow, stream string) error {
	if hasWriter := row.Term > 0 && !row.Closed; !hasWriter {
		return nil
	}
	if clean, err := c.endedCleanly(ctx, row); clean || err != nil {
		return err
	}
	tail, err := c.probes.of(row.Chain).run(ctx, func() (bucketTail, error) { return c.probeTail(ctx, row) })
	if err != nil {
		return err
	}
	if !tail.mayHaveRowsOf(stream) {
		return nil
	}
	return c.awaitAbsorb(ctx, row.Chain, tail.Next)
}

// ConfirmUpTo is ConfirmEnd for a caller without the chain's row. to is the read's last position, or zero.
func (c *Confirmer) ConfirmUpTo(ctx context.Context, chain segment.Chain, stream string, to segment.Pos) error {
	row, err := c.catalog.Chain(ctx, chain)
	if errors.Is(err, catalog.ErrNotFound) { // the read reports that
		return nil
	}
	if err != nil {
		return err
	}
	if EndsBeforeSlots(to, &row) {
		return nil
	}
	return c.ConfirmEnd(ctx, &row, stream)
}

// UnlessUnchecked is for a request that accepts only published rows, and so must work without the first bucket.
// It drops a failure of ConfirmEnd only if that bucket could not be probed at all.
func UnlessUnchecked(err error) error {
	if _, unprobed := errors.AsType[unprobedError](err); unprobed {
		return nil
	}
	return err
}

// unprobedError is a failure of the bucket before a probe has found any slot.
type unprobedError struct{ error }

func (e unprobedError) Unwrap() error { return e.error }

// EndsBeforeSlots reports whether a read's bound, if it has one, is among the rows that the catalog has absorbed.
func EndsBeforeSlots(to segment.Pos, row *catalog.ChainRow) bool {
	return to != segment.Pos{} && to.Less(segment.Pos{Epoch: row.Epoch, Seq: row.NextSeq})
}

// endedCleanly needs no query while the term has a lease, which a clean stop releases.
func (c *Confirmer) endedCleanly(ctx context.Context, row *catalog.ChainRow) (bool, error) {
	if time.Now().Before(row.LeaseEnd) {
		return false, nil
	}
	clean, err := stranded.CleanTerms(ctx, c.catalog, row.Chain)
	return slices.Contains(clean, row.Term), err
}

// bucketTail is the slots that the catalog lacked after a probe.
type bucketTail struct {
	witness.End
	unabsorbed int
}

func (t *bucketTail) mayHaveRowsOf(stream string) bool {
	if t.unabsorbed == 0 {
		return false
	}
	if t.unabsorbed > 1 || t.Last == nil {
		return true
	}
	if stream == "" {
		return t.Last.Slot.Next > t.Last.Slot.Base
	}
	return slices.ContainsFunc(t.Last.Chunks, func(c segment.Chunk) bool { return c.Stream == stream })
}

// probeTail reads the chain's row after the bucket, because a slot that was absorbed and deleted meanwhile looks absent.
func (c *Confirmer) probeTail(ctx context.Context, row *catalog.ChainRow) (bucketTail, error) {
	for from := row.AbsorbedEnd; ; {
		end, err := c.monitor.FindEnd(ctx, row.Chain, from)
		if bucketFailed := err != nil && catalog.KindOf(err) == nil; bucketFailed && end.Next == from {
			return bucketTail{}, unprobedError{err}
		}
		if err != nil {
			return bucketTail{}, err
		}
		after, err := c.catalog.Chain(ctx, row.Chain)
		if err != nil {
			return bucketTail{}, err
		}
		if after.Closed {
			return bucketTail{}, nil
		}
		if end.Next >= after.Condemned {
			return bucketTail{End: end, unabsorbed: int(end.Next - min(after.AbsorbedEnd, end.Next))}, nil
		}
		from = after.AbsorbedEnd
	}
}

// awaitAbsorb returns once the catalog has the slots before a position.
func (c *Confirmer) awaitAbsorb(ctx context.Context, chain segment.Chain, next segment.ID) error {
	deadline := time.Now().Add(c.Delays().ForCatalog(absorbWait))
	for polls := 0; time.Now().Before(deadline); polls++ {
		if err := wakeup.Sleep(ctx, wakeup.Backoff(polls, firstAbsorbPoll, maxAbsorbPoll)); err != nil {
			return err
		}
		row, err := c.catalog.Chain(ctx, chain)
		if err != nil {
			return err
		}
		if row.AbsorbedEnd >= next || row.Closed {
			return nil
		}
	}
	return &witness.UnregisteredError{Key: segment.SlotKey(chain, next-1), Shard: chain.Shard, Temporary: true}
}
