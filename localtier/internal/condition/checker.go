package condition

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/segment"
)

var (
	// ErrMismatch means that the condition of an append does not hold. Nothing was written.
	ErrMismatch = errors.New("the stream does not end at the expected position")
	// ErrMoved means that the caller must wait for Tip.Queued, and read the stream's end again.
	ErrMoved = errors.New("the stream changed while its end was read")
)

// Shard is what a Checker needs from its shard. It is called with and without the append lock.
type Shard interface {
	ChainRow() catalog.ChainRow
	// DurableSpan returns the seqs of the durable rows on the disk, from first to before next.
	DurableSpan() (first, next segment.Seq)
	// LastLocal returns a stream's last durable row and its segment, or 0 if it is before from. It
	// fails with ErrMoved if a segment was published and removed meanwhile.
	LastLocal(ctx context.Context, stream string, from segment.Seq) (segment.Seq, segment.ID, error)
	// Queued is closed once a stream's newest queued frame is durable or has failed. It is nil if there is none.
	Queued(stream string) <-chan struct{}
}

// Checker decides the conditions of one shard's appends. It is safe for concurrent use.
type Checker struct {
	env   *shardenv.Env
	shard Shard
	masks *erasure.Cache

	// pausesEnded changes whenever a stream may have been deleted. While the shard has an owner, a
	// delete pauses the stream's appends, and covers only published rows.
	pausesEnded atomic.Uint64
	// undeletedFrom is a seq from which no row belongs to a deleted stream, unless that stream is paused.
	undeletedFrom atomic.Uint64
}

// NewChecker returns the checker of a shard.
func NewChecker(env *shardenv.Env, shard Shard, masks *erasure.Cache) *Checker {
	return &Checker{env: env, shard: shard, masks: masks}
}

// Begin takes the end of the published rows when the term begins.
func (c *Checker) Begin(published segment.Seq) { c.undeletedFrom.Store(uint64(published)) }

// NotePauseEnded makes the tips that were read so far invalid. The caller holds the append lock.
func (c *Checker) NotePauseEnded() {
	c.undeletedFrom.Store(uint64(c.shard.ChainRow().NextSeq)) // first, because Read loads it second
	c.pausesEnded.Add(1)
}

// Read compares the end of a stream with a position. It may query the catalog and the bucket, so the
// caller must not hold the append lock. The tip is never nil.
func (c *Checker) Read(ctx context.Context, stream, position string, isPartition bool) (*Tip, error) {
	tip := &Tip{pausesEnded: c.pausesEnded.Load()}
	want, err := Parse(position)
	if err != nil {
		return tip, err
	}
	if !isPartition && c.endsLocallyAt(ctx, stream, want, tip) {
		return tip, nil
	}
	return tip, c.readTip(ctx, stream, want, tip)
}

// UntilDelete returns a tip that Confirm accepts until any stream may have been deleted.
func (c *Checker) UntilDelete() *Tip { return &Tip{pausesEnded: c.pausesEnded.Load(), anyEnd: true} }

// Confirm decides an append, and fails with ErrMismatch or ErrMoved. A nil tip is no condition. The
// caller holds the append lock.
func (c *Checker) Confirm(ctx context.Context, stream string, tip *Tip) error {
	if tip == nil {
		return nil
	}
	if mayBeDeleted := tip.pausesEnded != c.pausesEnded.Load(); mayBeDeleted {
		return ErrMoved
	}
	if tip.anyEnd {
		return nil
	}
	if !tip.matches {
		return ErrMismatch
	}
	// Frames move from the queue to the index, so this order misses none.
	tip.queued = c.shard.Queued(stream)
	if tip.queued != nil {
		return ErrMoved
	}
	newer, _, err := c.shard.LastLocal(ctx, stream, tip.through)
	if err != nil {
		return err
	}
	if newer != 0 {
		return ErrMoved
	}
	return nil
}

// Current returns the position that would have matched.
func (c *Checker) Current(tip *Tip) string {
	switch {
	case tip.since == 0:
		return NoRows
	case tip.last.Epoch == c.env.Chain.Epoch:
		return segment.Token{Epoch: tip.last.Epoch, Term: c.env.Term(), Seq: tip.last.Seq}.String()
	}
	return tip.last.String()
}
