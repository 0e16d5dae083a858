package chainread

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
func (s *streamSource) readPublished(ctx context.Context) error {
	disk, onDisk := s.diskStart(ctx)
	usesRecent := onDisk && !s.mayBeCleaned()
	var p catalog.Plan
	for atDisk := false; onDisk || s.mayShare(); atDisk = true {
		var err error
		repeated := false
		switch {
		case !usesRecent:
			p, err = s.view.Catalog.Plan(ctx, catalog.PlanRequest{Stream: s.name, From: s.read.next, Limit: 1})
		case atDisk && isAfterPublished(&p.Stream, s.read.next):
			// The bucket had all of the first plan's rows, so that plan shows the rest too.
			p = catalog.StreamOnlyPlan(p.Stream, p.LiveIn(p.Stream.Last.Epoch))
		default:
			p, repeated, err = s.view.plans.first(ctx, s.name, s.read.next, disk)
		}
		ref, start, ok := s.nextRef(ctx, &p, err)
		switch {
		case !ok:
			return s.readRefs(ctx, s.bounds())
		case ref == nil && onDisk && s.maySkipToDisk():
			// The plan is newer than disk, and rows leave the disk only after they are absorbed.
			s.read.next = segment.Later(s.read.next, disk)
			return nil
		case ref == nil:
			return s.readMirrored(ctx)
		case onDisk && (atDisk || !start.Less(disk)):
			if s.cleanedFrom(ctx, ref) {
				return s.readRefs(ctx, s.bounds())
			}
			s.read.next, s.found, s.publishedRows = segment.Later(start, disk), true, leftToDisk
			if repeated {
				return s.readRepeated(ctx, p.Refs)
			}
			return nil
		case s.mayShare() && !atDisk && ref.Raw <= maxSharedRef && ref.Chunks == 1:
			return s.readShared(ctx, ref, start)
		case !onDisk:
			return s.readRefs(ctx, s.bounds())
		}
		b := s.bounds()
		if usesRecent && p.TTL > 0 {
			b.Plan = new(p)
		}
		if err := s.readUpTo(ctx, disk, b); err != nil {
			return err
		}
	}
	return s.readRefs(ctx, s.bounds())
}

// readUpTo reads the bucket up to the disk's first position.
func (s *streamSource) readUpTo(ctx context.Context, disk segment.Pos, b coldload.Bounds) error {
	if before := (segment.Pos{Epoch: disk.Epoch, Seq: disk.Seq - 1}); b.To == (segment.Pos{}) || before.Less(b.To) {
		b.To = before
	}
	err := s.readRefs(ctx, b)
	if err != nil && !s.read.interrupted {
		s.view.plans.forget(s.name)
	}
	return err
}

// maySkipToDisk reports whether a read without published rows left can move to the disk's first
// position. One from an explicit first position cannot: checkDisk would take it to be past the rows
// of a forgotten stream.
func (s *streamSource) maySkipToDisk() bool {
	return s.log.Exists() && (s.read.atStart() || forgotten.IsResumed(s.read.next))
}

// cleanedFrom reports whether a ref or a later one may have cleaned rows, which the disk would still
// return. The disk rarely has settled rows, and only those cost a query.
func (s *streamSource) cleanedFrom(ctx context.Context, ref *catalog.Ref) bool {
	hasGaps := func(ref catalog.Ref) bool { return ref.Codec.HasGaps() && ref.Kind.Settled() }
	if hasGaps(*ref) || !ref.Kind.Settled() || !s.view.Topics.Get().Has(s.name) {
		return hasGaps(*ref)
	}
	p, err := s.view.Catalog.Plan(ctx, catalog.PlanRequest{Stream: s.name, From: ref.LastPos(), Limit: catalog.MaxPage})
	return err != nil || slices.ContainsFunc(p.Refs, hasGaps)
}

// readMirrored delivers the rows after the published ones, unless the writer's disk has them.
func (s *streamSource) readMirrored(ctx context.Context) error {
	if s.log.Exists() {
		return nil
	}
	if s.view.Mirror.Table() == nil {
		return nil
	}
	return s.readRefs(ctx, s.bounds())
}

// diskStart returns the first position on the writer's disk, if the read should use the disk for
// published rows. With a time bound it should not, because only the bucket has a time index.
func (s *streamSource) diskStart(ctx context.Context) (segment.Pos, bool) {
	log, q := s.log, &s.read.q
	hasTimeBound := !q.Since.IsZero() || !q.Until.IsZero()
	if !log.Exists() || s.publishedRows == bucketOnly || hasTimeBound {
		return segment.Pos{}, false
	}
	first, next, err := log.Span(ctx)
	if s.read.q.Watcher != nil { // only the bucket gives it gaps, and batches without the erased rows
		first = max(first, s.erased.Last()+1)
	}
	return log.pos(max(first, 1)), err == nil && first < next
}

// missesNothing reports whether no forgotten stream can have had a row that a resumed read wants.
func (s *streamSource) missesNothing(ctx context.Context, p *catalog.Plan) bool {
	if s.read.atStart() {
		return true
	}
	next, err := forgotten.SkipGap(ctx, s.view.Catalog, s.name, s.read.next, p)
	return err == nil && next == s.read.next
}

// nextRef takes a plan, which may have failed, and returns the ref with the read's next published row, and the position to continue at. The
// ref is nil if no such row is left. If a trim, a loss or an error is in the way, ok is false, and
// a read of the bucket reports it.
func (s *streamSource) nextRef(ctx context.Context, p *catalog.Plan, err error) (ref *catalog.Ref, start segment.Pos, ok bool) {
	fromStart := s.read.next == segment.Pos{}
	switch {
	case err != nil:
		return nil, start, errors.Is(err, catalog.ErrNotFound) && s.missesNothing(ctx, nil)
	case !s.missesNothing(ctx, p):
		return nil, start, false
	case !fromStart && s.read.next.Less(p.LiveFrom):
		return nil, start, false
	case len(p.Refs) == 0:
		ok = !fromStart && !p.Stream.Deleted && p.Stream.Last.Less(s.read.next)
		if ok {
			s.found = true
		}
		return nil, start, ok
	}
	ref = &p.Refs[0]
	start, live := segment.Later(s.read.next, ref.FirstPos()), segment.Later(p.LiveFrom, p.LiveIn(ref.Epoch))
	if fromStart {
		return ref, segment.Later(start, live), ref.Kind != catalog.RefLost
	}
	return ref, start, ref.Kind != catalog.RefLost && !start.Less(live) && ref.PrevLast.Less(s.read.next)
}

// mayBeCleaned rules out earlier plans, because cleaning changes a partition's rows without a trim.
func (s *streamSource) mayBeCleaned() bool {
	prefix := s.view.Topics.Get()
	return prefix.Has(s.name) || prefix == "" && MayBePartition(s.name)
}

// mayShare reports whether the next published rows may come from sharedRefs.
func (s *streamSource) mayShare() bool { return s.read.q.Shared && !s.sharedRead }
