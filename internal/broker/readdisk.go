package broker

import (
	"context"
	"errors"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// readPublished delivers a stream's published rows, except those that the writer's disk still has.
// It leaves those to the read of the disk that follows.
func (r *streamRead) readPublished(ctx context.Context) error {
	disk, onDisk := r.diskStart(ctx)
	usesRecent := onDisk && !r.mayBeCleaned()
	var p catalog.Plan
	for atDisk := false; onDisk || r.shared; atDisk = true {
		var err error
		repeated := false
		switch {
		case !usesRecent:
			p, err = r.catalog.Plan(ctx, catalog.PlanRequest{Stream: r.stream, From: r.next, Limit: 1})
		case atDisk && isAfterPublished(&p.Stream, r.next):
			// The bucket had all of the first plan's rows, so that plan shows the rest too.
			p = catalog.StreamOnlyPlan(p.Stream, p.LiveIn(p.Stream.Last.Epoch))
		default:
			p, repeated, err = r.plans.first(ctx, r.stream, r.next, disk)
		}
		ref, start, ok := r.nextRef(ctx, &p, err)
		switch {
		case !ok:
			return r.readBucket(ctx, r.bounds)
		case ref == nil && onDisk && r.maySkipToDisk():
			// The plan is newer than disk, and rows leave the disk only after they are absorbed.
			r.next = later(r.next, disk)
			return nil
		case ref == nil:
			return r.readMirrored(ctx)
		case onDisk && (atDisk || !start.Less(disk)):
			if r.cleanedFrom(ctx, ref) {
				return r.readBucket(ctx, r.bounds)
			}
			r.next, r.presence, r.publishedRows = later(start, disk), seenLive, leftToDisk
			if repeated {
				return r.readRepeated(ctx, p.Refs)
			}
			return nil
		case r.shared && !atDisk && ref.Raw <= maxSharedRef && ref.Chunks == 1:
			return r.readShared(ctx, ref, start)
		case !onDisk:
			return r.readBucket(ctx, r.bounds)
		}
		b := r.bounds
		if usesRecent && p.TTL > 0 {
			b.Plan = new(p)
		}
		if err := r.readBefore(ctx, disk, b); err != nil || r.done() {
			return err
		}
	}
	return r.readBucket(ctx, r.bounds)
}

// readBefore reads the bucket up to the disk's first position.
func (r *streamRead) readBefore(ctx context.Context, disk segment.Pos, b coldload.Bounds) error {
	if before := (segment.Pos{Epoch: disk.Epoch, Seq: disk.Seq - 1}); b.To == (segment.Pos{}) || before.Less(b.To) {
		b.To = before
	}
	err := r.readBucket(ctx, b)
	if err != nil {
		r.plans.forget(r.stream)
	}
	return err
}

// maySkipToDisk reports whether a read without published rows left can move to the disk's first
// position. One from an explicit first position cannot: checkDisk would take it to be past the rows
// of a forgotten stream.
func (r *streamRead) maySkipToDisk() bool {
	return r.mirroredRows == fromDisk && (r.progress == atStart || forgotten.IsResumed(r.next))
}

// cleanedFrom reports whether a ref or a later one may have cleaned rows, which the disk would still
// return. The disk rarely has settled rows, and only those cost a query.
func (r *streamRead) cleanedFrom(ctx context.Context, ref *catalog.Ref) bool {
	hasGaps := func(ref catalog.Ref) bool { return ref.Codec.HasGaps() && ref.Kind.Settled() }
	if hasGaps(*ref) || !ref.Kind.Settled() || !r.PrefixCache().Get().Has(r.stream) {
		return hasGaps(*ref)
	}
	p, err := r.catalog.Plan(ctx, catalog.PlanRequest{Stream: r.stream, From: ref.LastPos(), Limit: catalog.MaxPage})
	return err != nil || slices.ContainsFunc(p.Refs, hasGaps)
}

// readMirrored delivers the rows after the published ones, unless the writer's disk has them.
func (r *streamRead) readMirrored(ctx context.Context) error {
	if r.mirroredRows == fromDisk {
		return nil
	}
	if r.mirror.Table() == nil {
		return nil
	}
	return r.readBucket(ctx, r.bounds)
}

// diskStart returns the first position on the writer's disk, if the read should use the disk for
// published rows. With a time bound it should not, because only the bucket has a time index.
func (r *streamRead) diskStart(ctx context.Context) (segment.Pos, bool) {
	log := r.LogOf(r.ChainOf(r.stream))
	if log.epoch != r.epoch || r.publishedRows == bucketOnly || !r.bounds.Since.IsZero() || !r.bounds.Until.IsZero() {
		return segment.Pos{}, false
	}
	first, next, err := log.Span(ctx)
	if r.bounds.Watcher != nil { // only the bucket gives it gaps, and batches without the erased rows
		first = max(first, r.erased.Last()+1)
	}
	return log.pos(max(first, 1)), err == nil && first < next
}

// missesNothing reports whether no forgotten stream can have had a row that a resumed read wants.
func (r *streamRead) missesNothing(ctx context.Context, p *catalog.Plan) bool {
	if r.progress == atStart {
		return true
	}
	next, err := forgotten.SkipGap(ctx, r.catalog, r.stream, r.next, p)
	return err == nil && next == r.next
}

// nextRef takes a plan, which may have failed, and returns the ref with the read's next published row, and the position to continue at. The
// ref is nil if no such row is left. If a trim, a loss or an error is in the way, ok is false, and
// a read of the bucket reports it.
func (r *streamRead) nextRef(ctx context.Context, p *catalog.Plan, err error) (ref *catalog.Ref, start segment.Pos, ok bool) {
	fromStart := r.next == segment.Pos{}
	switch {
	case err != nil:
		return nil, start, errors.Is(err, catalog.ErrNotFound) && r.missesNothing(ctx, nil)
	case !r.missesNothing(ctx, p):
		return nil, start, false
	case !fromStart && r.next.Less(p.LiveFrom):
		return nil, start, false
	case len(p.Refs) == 0:
		ok = !fromStart && !p.Stream.Deleted && p.Stream.Last.Less(r.next)
		if ok {
			r.presence = seenLive
		}
		return nil, start, ok
	}
	ref = &p.Refs[0]
	start, live := later(r.next, ref.FirstPos()), later(p.LiveFrom, p.LiveIn(ref.Epoch))
	if fromStart {
		return ref, later(start, live), ref.Kind != catalog.RefLost
	}
	return ref, start, ref.Kind != catalog.RefLost && !start.Less(live) && ref.PrevLast.Less(r.next)
}

// mayBeCleaned rules out earlier plans, because cleaning changes a partition's rows without a trim.
func (r *streamRead) mayBeCleaned() bool {
	prefix := r.PrefixCache().Get()
	return prefix.Has(r.stream) || prefix == "" && mayBePartition(r.stream)
}
