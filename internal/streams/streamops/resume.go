package streamops

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

func isDeletion(err error) bool {
	return errors.Is(err, coldload.ErrTrimmed) || errors.Is(err, coldload.ErrDeleted)
}

// resumeAt returns where a consumer that has seen everything before next continues. A stream's
// seqs have gaps, so a trim above next need not have deleted an unseen row. If it has, the error
// is a *coldload.ReadError. Without readBucket, only what the catalog shows is reported.
// A stream with a cursor is not forgotten, so the consumer skips what the horizon covers.
func (m *Manager) resumeAt(ctx context.Context, stream string, next segment.Pos, readBucket bool) (segment.Pos, catalog.Plan, error) {
	p, err := m.cat.Plan(ctx, catalog.PlanRequest{Stream: stream, From: next, Limit: 1})
	if errors.Is(err, catalog.ErrNotFound) {
		next, err = forgotten.SkipGap(ctx, m.state, stream, next, nil)
	} else if err == nil {
		next, err = m.resumeIn(ctx, stream, p, next, readBucket)
	}
	return next, p, err
}

// resumeIn is resumeAt for a stream that exists.
func (m *Manager) resumeIn(ctx context.Context, stream string, p catalog.Plan, next segment.Pos, readBucket bool) (_ segment.Pos, err error) {
	lastDeleted, live := p.Stream.Last, p.LiveFrom
	var straddling *catalog.Ref
	if len(p.Refs) > 0 {
		r := &p.Refs[0]
		if lastDeleted, live = r.PrevLast, segment.Later(live, p.LiveIn(r.Epoch)); r.Straddles(live) {
			straddling = r
		}
	}
	if !next.Less(live) {
		return forgotten.SkipGap(ctx, m.state, stream, next, &p)
	}
	missed := lastDeleted != segment.Pos{} && !lastDeleted.Less(next)
	if r := straddling; r != nil && !missed {
		gaps, err := m.hasGaps(ctx, r)
		if err != nil {
			return next, err
		}
		missedFirst := !r.FirstPos().Less(next) && (!gaps || !readBucket) // otherwise that row may be a gap
		// Only the object shows which seqs within a sparse ref are this stream's.
		if missed = missedFirst || r.Rows == uint64(r.Last-r.First+1) && !gaps; !missed && readBucket {
			if missed, err = m.hasRow(ctx, refPlan{m.cat, p}, next, segment.Pos{Epoch: live.Epoch, Seq: live.Seq - 1}); err != nil {
				return next, err
			}
		}
	}
	if !missed {
		return forgotten.SkipGap(ctx, m.state, stream, live, &p)
	}
	kind := coldload.ErrTrimmed
	if p.Stream.Deleted {
		kind = coldload.ErrDeleted
	}
	return live, &coldload.ReadError{Stream: stream, At: next, First: live, Kind: kind}
}

// SkipTrim returns the first live position after a trimmed one, and false unless it can verify that the
// stream had no row between them.
func (m *Manager) SkipTrim(ctx context.Context, stream string, next segment.Pos) (segment.Pos, bool) {
	live, _, err := m.resumeAt(ctx, stream, next, true)
	return live, err == nil && next.Less(live)
}

// SkipCleaned advances a cursor past the refs that have only gaps left for it, so that their expiry
// does not count as missed rows. It does nothing if the cursor has changed since it was opened.
func (m *Manager) SkipCleaned(ctx context.Context, id CursorID, from Opened) error {
	next, err := m.afterGaps(ctx, from.plan, from.From)
	if err != nil || next == from.From {
		return err
	}
	c, err := m.loadCursor(ctx, id)
	if err == nil && c.Next == from.stored {
		err = m.saveCursor(ctx, &cursor{id: id, version: c.version, Pulled: c.Pulled, Next: next})
	}
	if errors.Is(err, catalog.ErrConflict) {
		return nil
	}
	return err
}

// afterGaps returns the position after the consecutive refs that have no row from next on. p is the plan from next.
func (m *Manager) afterGaps(ctx context.Context, p catalog.Plan, next segment.Pos) (segment.Pos, error) {
	stream := p.Stream
	for len(p.Refs) > 0 && !p.Refs[0].LastPos().Less(next) {
		gaps, err := m.hasGaps(ctx, &p.Refs[0])
		if err != nil {
			return next, err
		}
		if !gaps {
			break
		}
		last := p.Refs[0].LastPos()
		found, err := m.hasRow(ctx, refPlan{m.cat, p}, segment.Later(next, p.Refs[0].FirstPos()), last)
		if found || err != nil {
			return next, err
		}
		if !last.Less(stream.Last) {
			return last.Next(), nil
		}
		if next, p, err = m.resumeAt(ctx, stream.Name, last.Next(), true); err != nil {
			return next, err
		}
	}
	return next, nil
}

// hasGaps reports whether a ref may have rows that are cleaned or erased.
func (m *Manager) hasGaps(ctx context.Context, ref *catalog.Ref) (bool, error) {
	if ref.Codec.HasGaps() {
		return true, nil
	}
	erased, err := m.erasures.OfRef(ctx, ref)
	return erased.Overlaps(ref.First, ref.Last), err
}

// hasRow reports whether a ref has a row, live or not, between two positions inclusive.
func (m *Manager) hasRow(ctx context.Context, ref refPlan, from, to segment.Pos) (bool, error) {
	reader, err := coldload.New(ref, m.classes, coldload.Config{Erasures: m.erasures, CallerConfirmsEnd: true})
	if err != nil {
		return false, err
	}
	for _, err := range reader.Rows(ctx, ref.plan.Stream.Name, from, to) {
		return err == nil, err
	}
	return false, nil
}

// refPlan presents the first ref of a plan as a whole stream that was never trimmed.
type refPlan struct {
	catalog.Catalog
	plan catalog.Plan
}

func (p refPlan) Plan(context.Context, catalog.PlanRequest) (catalog.Plan, error) {
	refs := p.plan.Refs[:1]
	return catalog.Plan{Stream: catalog.Stream{Name: p.plan.Stream.Name, Last: refs[0].LastPos()}, Refs: refs, TTL: p.plan.TTL}, nil
}
