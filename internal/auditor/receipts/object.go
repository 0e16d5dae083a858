package receipts

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// replacedMargin covers the difference between the catalog's clock and that of an object's writer.
	replacedMargin = time.Minute
	// windowBytes lets the small chunks of a pack share a request.
	windowBytes = 1 << 20
)

// suspect is one bucket's copy of an object that may have rows of some receipts. Several are
// examined at once, so examine changes nothing else.
type suspect struct {
	*receiptSearch
	store    *objstore.Store
	name     string
	key      segment.Key
	identity uint64
	scopes   []*searchScope

	missing, damaged bool
	awaitsRewrite    bool           // it has erased rows that a ref may still serve
	holds            []*searchScope // the receipts of whose rows it is a copy
	deadBytes        int64

	footer      *segment.Footer
	refs        map[string][]catalog.LiveRef // that name it, by stream; read when first needed
	window      []byte
	windowStart int64
}

func (o *suspect) wait(code, detail string) {
	for _, c := range o.holds {
		c.wait(code, detail)
	}
}

// examine takes a damaged object for a copy, because nothing shows that it is not one.
func (o *suspect) examine(ctx context.Context) error {
	err := o.examineChunks(ctx)
	o.footer, o.refs, o.window = nil, nil, nil
	failure, fromBucket := errors.AsType[bucketError](err)
	switch {
	case !fromBucket:
		return err
	case errors.Is(failure.error, objstore.ErrNotFound):
		o.missing = true
	case objread.IsDamaged(failure.error):
		o.damaged, o.holds = true, o.scopes
	default:
		return err
	}
	return nil
}

func (o *suspect) examineChunks(ctx context.Context) error {
	if err := o.host.ChargeRead(ctx, segment.TailBytes); err != nil {
		return err
	}
	tail, err := objread.Footer(ctx, o.store, objread.Object{Key: o.name})
	if err != nil {
		return bucketError{err}
	}
	o.footer = tail.Footer
	o.window, o.windowStart = tail.Bytes, tail.Info.Size-int64(len(tail.Bytes))
	for i := range o.footer.Chunks {
		if err := o.examineChunk(ctx, &o.footer.Chunks[i]); err != nil {
			return err
		}
	}
	return nil
}

func (o *suspect) examineChunk(ctx context.Context, chunk *segment.Chunk) error {
	if chunk.Rows == 0 {
		return nil
	}
	tag := erasure.TagOf(chunk.Stream)
	var scopes []*searchScope
	var newest uint64
	for _, c := range o.scopes {
		if _, isTarget := c.targets[tag]; isTarget {
			scopes, newest = append(scopes, c), max(newest, c.work.Serial)
		}
	}
	erasedBy, err := o.firstErasureIn(ctx, chunk, newest)
	if err != nil {
		return err
	}
	o.awaitsRewrite = o.awaitsRewrite || erasedBy > o.progress.DoneFor(tag)
	dead := false
	for _, c := range scopes {
		isCopy := erasedBy != 0 && erasedBy <= c.work.Serial
		if !isCopy {
			if isCopy, err = o.hasDeleted(ctx, c, chunk); err != nil {
				return err
			}
		}
		if isCopy && !slices.Contains(o.holds, c) {
			o.holds = append(o.holds, c)
		}
		dead = dead || isCopy
	}
	if dead {
		o.deadBytes += chunk.Stored
	}
	return nil
}

func chainOf(chunk *segment.Chunk) segment.Chain {
	return segment.Chain{Epoch: chunk.Epoch, Shard: chunk.Shard}
}

// firstErasureIn returns the lowest serial, up to newest, of an erasure of which a chunk still has a row, or 0.
func (o *suspect) firstErasureIn(ctx context.Context, chunk *segment.Chunk, newest uint64) (uint64, error) {
	var overlapping []erasure.Entry
	for _, e := range o.entries[chainStream{chainOf(chunk), erasure.TagOf(chunk.Stream)}] {
		if e.Serial <= newest && e.Seqs.Overlaps(chunk.First, chunk.Last) {
			overlapping = append(overlapping, e)
		}
	}
	if len(overlapping) == 0 {
		return 0, nil
	}
	var stored erasure.SeqsBuilder
	if !chunk.Codec.HasGaps() {
		stored.AddRun(chunk.First, chunk.Last)
	} else if err := o.readSeqs(ctx, chunk, &stored); err != nil {
		return 0, err
	}
	rows, lowest := stored.Seqs(), uint64(0)
	for _, e := range overlapping {
		if (lowest == 0 || e.Serial < lowest) && intersects(e.Seqs, rows, chunk) {
			lowest = e.Serial
		}
	}
	return lowest, nil
}

func intersects(erased, rows erasure.Seqs, chunk *segment.Chunk) bool {
	for from := chunk.First; ; {
		first, last, ok := erased.Next(from)
		if !ok || first > chunk.Last {
			return false
		}
		if rows.Overlaps(first, last) {
			return true
		}
		from = last + 1
	}
}

// readSeqs decodes a chunk, and adds the rows that are not gaps.
func (o *suspect) readSeqs(ctx context.Context, chunk *segment.Chunk, seqs *erasure.SeqsBuilder) error {
	if chunk.Offset < o.windowStart || chunk.End() > o.windowStart+int64(len(o.window)) {
		size := max(chunk.Stored, min(windowBytes, o.footer.ChunksEnd()-chunk.Offset))
		if err := o.host.ChargeRead(ctx, size); err != nil {
			return err
		}
		window, _, err := o.store.ReadRange(ctx, o.name, chunk.Offset, size)
		if err != nil {
			return bucketError{err}
		}
		o.window, o.windowStart = window, chunk.Offset
	}
	stored := o.window[chunk.Offset-o.windowStart:]
	raw, err := segment.DecodeChunk(chunk, stored[:min(chunk.Stored, int64(len(stored)))])
	if err != nil {
		return bucketError{err}
	}
	for batch, err := range segment.FramesInto(raw, new(segment.Batch)) {
		if err != nil {
			return bucketError{err}
		}
		for i := range batch.Rows {
			seqs.Add(batch.Rows[i].Seq)
		}
	}
	return nil
}

// hasDeleted reports whether a target's chunk may have rows that were deleted, expired or cleaned
// before the request. No search could see those.
func (o *suspect) hasDeleted(ctx context.Context, c *searchScope, chunk *segment.Chunk) (bool, error) {
	target, chain := c.targets[erasure.TagOf(chunk.Stream)], chainOf(chunk)
	first := segment.Pos{Epoch: chunk.Epoch, Seq: chunk.First}
	if first.Less(catalog.EffectiveLiveFrom(target.Before, chain, c.work.Expired[chain])) {
		return true, nil
	}
	if !target.Replaced || chunk.First > c.work.Through[chain] {
		return false, nil
	}
	writtenLater := !c.Rewritten.IsZero() && time.Unix(0, o.footer.Created).After(c.Rewritten.Add(replacedMargin))
	if writtenLater {
		return false, nil
	}
	current, err := o.serves(ctx, chunk)
	return !current, err
}

// serves reports whether the catalog serves a chunk's live rows from this object.
func (o *suspect) serves(ctx context.Context, chunk *segment.Chunk) (bool, error) {
	if o.refs == nil {
		refs, err := o.Catalog.Liveness(ctx, o.name)
		if err != nil {
			return false, err
		}
		o.refs = map[string][]catalog.LiveRef{}
		for _, r := range refs {
			o.refs[r.Stream] = append(o.refs[r.Stream], r)
		}
	}
	return slices.ContainsFunc(o.refs[chunk.Stream], func(r catalog.LiveRef) bool {
		firstLive := segment.Later(segment.Pos{Epoch: chunk.Epoch, Seq: chunk.First}, r.LiveFrom)
		return !firstLive.Less(r.FirstPos()) && chunk.Last <= r.Last
	}), nil
}
