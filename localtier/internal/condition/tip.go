package condition

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/segment"
)

// Tip is the end of a stream at one moment, and the result of comparing it.
type Tip struct {
	last        segment.Pos
	since       segment.Epoch // of the oldest live row; 0 if the stream is empty
	deleted     bool
	unshared    segment.ID  // the segment of the last row, unless that is absorbed
	through     segment.Seq // the shard's rows before this were considered
	matches     bool
	anyEnd      bool   // only a delete invalidates the condition
	pausesEnded uint64 // before the catalog was read
	queued      <-chan struct{}
}

// Unpublished returns the stream's last row and its segment, which is 0 if the row is published.
func (tip *Tip) Unpublished() (segment.Seq, segment.ID) { return tip.last.Seq, tip.unshared }

// Queued is closed once the frame that caused ErrMoved is durable or has failed. It is nil if there is
// nothing to wait for.
func (tip *Tip) Queued() <-chan struct{} { return tip.queued }

// endsLocallyAt reports whether the index alone shows that a stream ends at want, and then completes tip.
// Trims and expiry cannot change that, because the last position matches after them. Every other
// outcome is left to readTip, whose errors also describe the stream's live rows.
func (c *Checker) endsLocallyAt(ctx context.Context, stream string, want segment.Token, tip *Tip) bool {
	inThisEpoch := want.Epoch == c.env.Chain.Epoch || want.Epoch == 0 && c.env.Chain.Epoch == 1
	inThisTerm := want.Term == c.env.Term() || want.Term == 0
	if want.Seq == 0 || !inThisEpoch || !inThisTerm || want.Seq < segment.Seq(c.undeletedFrom.Load()) {
		return false
	}
	first, through := c.shard.DurableSpan()
	if want.Seq < first {
		return false
	}
	last, id, err := c.shard.LastLocal(ctx, stream, want.Seq)
	if err != nil {
		return false // readTip needs fewer segments, or reports it
	}
	mayBeForgotten := id < c.shard.ChainRow().Trimmed
	if last != want.Seq || mayBeForgotten {
		return false
	}
	tip.matches, tip.through = true, through
	return true
}

// readTip combines the catalog, which has absorbed rows and trims, with the local index.
func (c *Checker) readTip(ctx context.Context, stream string, want segment.Token, tip *Tip) error {
	absorbed := c.shard.ChainRow().NextSeq // read first, so that the plan covers every row before it
	plan, err := c.env.Catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, Limit: 1})
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return fmt.Errorf("read the end of stream %q: %w", stream, err)
	}
	tip.last, tip.deleted = plan.Stream.Last, plan.Stream.Deleted
	if len(plan.Refs) > 0 {
		tip.since = plan.Refs[0].Epoch
	}
	_, tip.through = c.shard.DurableSpan()
	seq, id, err := c.shard.LastLocal(ctx, stream, absorbed)
	if err != nil {
		return err
	}
	if local := (segment.Pos{Epoch: c.env.Chain.Epoch, Seq: seq}); seq != 0 && tip.last.Less(local) {
		tip.last, tip.unshared, tip.deleted, tip.since = local, id, false, cmp.Or(tip.since, local.Epoch)
	}
	at := want.Pos()
	if want.Seq != 0 && want.Epoch == 0 {
		at.Epoch = tip.last.Epoch
	}
	end := erasure.StreamEnd{Catalog: c.env.Catalog, Classes: c.env.Classes, Masks: c.masks, Stream: stream, Last: tip.last}
	ends, err := tip.endsAt(ctx, at, end)
	if err != nil {
		return err
	}
	switch {
	case !ends:
	case want.Seq == 0:
		tip.matches = true
	case want.Epoch == 0:
		tip.matches, err = true, c.checkBareSeq(ctx, stream, at, tip.since)
	default:
		tip.matches, err = c.inHistory(ctx, stream, want)
	}
	return err
}

// endsAt reports whether only erased rows follow a row, or with the zero position, whether the stream has no others.
func (tip *Tip) endsAt(ctx context.Context, at segment.Pos, end erasure.StreamEnd) (bool, error) {
	isEmpty, wantsEmpty := tip.since == 0, at == segment.Pos{}
	switch {
	case wantsEmpty && isEmpty:
		return true, nil
	case !wantsEmpty && at == tip.last:
		return !tip.deleted, nil
	case isEmpty || tip.unshared != 0: // only published rows can be erased
		return false, nil
	}
	return end.OnlyErasedAfter(ctx, at)
}

// checkBareSeq refuses a seq without an epoch that may also name an older row of the stream.
func (c *Checker) checkBareSeq(ctx context.Context, stream string, last segment.Pos, since segment.Epoch) error {
	if since == 0 || since == last.Epoch {
		return nil
	}
	epochs, err := c.env.Catalog.Topologies(ctx)
	if err != nil {
		return fmt.Errorf("list the epochs of stream %q: %w", stream, err)
	}
	for i := range epochs {
		old := segment.Pos{Epoch: epochs[i].Epoch, Seq: last.Seq}
		if old.Epoch < since || old.Epoch >= last.Epoch {
			continue
		}
		plan, err := c.env.Catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, From: old, To: old, Limit: 1})
		if err != nil {
			return fmt.Errorf("read stream %q at %s: %w", stream, old, err)
		}
		if len(plan.Refs) > 0 {
			return fmt.Errorf("%w: if-last position %d is ambiguous in stream %q; nothing was appended: give the row's token, %s or %s",
				shardenv.ErrInvalid, old.Seq, stream, old, last)
		}
	}
	return nil
}

// inHistory reports false for the token of a row that was lost in a takeover, and whose
// position now belongs to another row.
func (c *Checker) inHistory(ctx context.Context, stream string, tok segment.Token) (bool, error) {
	chain := c.env.Chain
	ownTerm := tok.Epoch == chain.Epoch && tok.Term == c.env.Term()
	if tok.Term == 0 || ownTerm {
		return true, nil
	}
	if tok.Epoch != chain.Epoch {
		epochs, err := c.env.Catalog.Topologies(ctx)
		if err != nil {
			return false, err
		}
		top := catalog.EpochIn(epochs, tok.Epoch)
		if top == nil {
			return false, nil
		}
		chain = segment.Chain{Epoch: tok.Epoch, Shard: segment.ShardOf(stream, top.Shards)}
	}
	terms, err := c.env.Catalog.Terms(ctx, chain)
	if err != nil {
		return false, fmt.Errorf("check position %s: %w", tok, err)
	}
	return !errors.Is(catalog.CheckToken(terms, tok), catalog.ErrForked), nil
}
