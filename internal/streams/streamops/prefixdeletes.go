package streamops

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// A scan omits deleted rows, and once they are compacted and their stream is forgotten, nothing shows
// which prefix they had. So a trim or delete first marks the prefix cursors that have not acknowledged
// its rows, and a pull checks the mark after it has read. A trim that then fails leaves a needless mark.
//
// A shard's own retention marks nothing, because its watermark remains; see ExpiredUnread.

// markingCatalog is the catalog through which a Manager trims and deletes.
type markingCatalog struct {
	catalog.Catalog
	m *Manager
}

// Trimmer returns the catalog that every trim or delete of a stream must use.
func (m *Manager) Trimmer() catalog.Catalog { return m.cat }

func (c markingCatalog) TrimStreams(ctx context.Context, cuts []catalog.StreamCut) (streams []catalog.Stream, _ error) {
	err := c.m.deleting(ctx, cuts, func(ctx context.Context) (err error) {
		streams, err = c.Catalog.TrimStreams(ctx, cuts)
		return err
	})
	return streams, err
}

func (c markingCatalog) TrimStream(ctx context.Context, name string, pos segment.Pos) (s catalog.Stream, _ error) {
	err := c.m.deleting(ctx, []catalog.StreamCut{{Name: name, Below: pos}}, func(ctx context.Context) (err error) {
		s, err = c.Catalog.TrimStream(ctx, name, pos)
		return err
	})
	return s, err
}

func (c markingCatalog) DeleteStream(ctx context.Context, name string) (s catalog.Stream, _ error) {
	err := c.m.deleting(ctx, []catalog.StreamCut{{Name: name, Delete: true}}, func(ctx context.Context) (err error) {
		s, err = c.Catalog.DeleteStream(ctx, name)
		return err
	})
	return s, err
}

// deleting marks the prefix cursors that cuts overtake, and then calls applyCuts. One journal entry has
// both, and one database session, so that a failover cannot lose the marks and keep the cuts.
func (m *Manager) deleting(ctx context.Context, cuts []catalog.StreamCut, applyCuts func(context.Context) error) error {
	return dbsession.Run(ctx, m.cat, func(ctx context.Context) error {
		return journal.Batch(ctx, func(ctx context.Context) error {
			if err := statetable.Retry(ctx, func() error { return m.markOvertaken(ctx, cuts) }); err != nil {
				return err
			}
			return applyCuts(ctx)
		})
	})
}

func (m *Manager) markOvertaken(ctx context.Context, cuts []catalog.StreamCut) error {
	records, err := catalog.AllState(ctx, m.state, prefixCursorKeys)
	if err != nil {
		return fmt.Errorf("list the prefix cursors: %w", err)
	}
	var cursors []*PrefixCursor
	for i := range records {
		// An unreadable cursor delivers nothing until it is reset, so it must not prevent a delete.
		if c, err := decodePrefixCursor(&records[i]); err == nil {
			cursors = append(cursors, c)
		}
	}
	deletions, err := m.planDeletions(ctx, slices.DeleteFunc(slices.Clone(cuts), func(cut catalog.StreamCut) bool {
		return !slices.ContainsFunc(cursors, func(c *PrefixCursor) bool { return c.id.Covers(cut.Name) })
	}))
	if err != nil {
		return err
	}
	for _, c := range cursors {
		if err := m.markCursor(ctx, c, deletions); err != nil {
			return err
		}
	}
	return nil
}

// deletion is the end of the rows that a cut removes from one stream.
type deletion struct {
	chain segment.Chain
	last  segment.Seq
	// plan starts after the rows. If within is set, the cut divides its first ref, and last is only a bound.
	plan   catalog.Plan
	within bool
}

func (m *Manager) planDeletions(ctx context.Context, cuts []catalog.StreamCut) (deletions []deletion, _ error) {
	if len(cuts) == 0 {
		return nil, nil
	}
	requests := make([]catalog.PlanRequest, len(cuts))
	for i, cut := range cuts {
		requests[i] = catalog.PlanRequest{Stream: cut.Name, From: cut.Below, Limit: 1}
		if cut.Delete && cut.Through != (segment.Pos{}) {
			requests[i].From = cut.Through.Next()
		}
	}
	plans, err := streambatch.PlanStreams(ctx, m.cat, requests)
	if err != nil {
		return nil, err
	}
	for i, p := range plans {
		if p.Stream.Name == "" {
			continue // the cut reports that the stream does not exist
		}
		if !cuts[i].Delete { // otherwise rows that are uploaded meanwhile could make the trim valid
			if err := catalog.CheckTrimPos(&p.Stream, cuts[i].Below); err != nil {
				return nil, err
			}
		}
		last, within := p.Stream.Last, false
		if whole := cuts[i].Delete && cuts[i].Through == (segment.Pos{}); !whole {
			last, within = lastBefore(&p, requests[i].From)
		}
		if last == (segment.Pos{}) || last.Less(p.Stream.LiveFrom) {
			continue
		}
		chain, err := m.chainOf(ctx, p.Stream.Name, last.Epoch)
		if err != nil {
			return nil, err
		}
		deletions = append(deletions, deletion{chain: chain, last: last.Seq, plan: p, within: within})
	}
	return deletions, nil
}

// lastBefore returns a stream's last row before a position, or a bound if that lies within a ref. p is the plan from there.
func lastBefore(p *catalog.Plan, kept segment.Pos) (_ segment.Pos, within bool) {
	switch {
	case !p.Stream.LiveFrom.Less(kept):
		return segment.Pos{}, false
	case p.Stream.Last.Less(kept):
		return p.Stream.Last, false
	case len(p.Refs) == 0:
		return segment.Pos{}, false // its shard's retention has expired all rows
	case p.Refs[0].FirstPos().Less(kept):
		return segment.Pos{Epoch: kept.Epoch, Seq: kept.Seq - 1}, true
	}
	return p.Refs[0].PrevLast, false
}

func (m *Manager) markCursor(ctx context.Context, c *PrefixCursor, deletions []deletion) error {
	resolved, marked := map[segment.Chain]segment.Seq{}, false
	for i := range deletions {
		d := &deletions[i]
		if !c.id.Covers(d.plan.Stream.Name) {
			continue
		}
		p := c.progressIn(d.chain)
		if p == nil || d.last <= p.Deleted || d.last < p.At.Uploaded {
			continue
		}
		if resolved[d.chain] == 0 {
			at, _, err := m.Resolve(ctx, d.chain, p.At)
			if err != nil {
				return err
			}
			resolved[d.chain] = at.Next
		}
		if m.deletesFrom(ctx, d, resolved[d.chain]) {
			p.Deleted, marked = d.last, true
		}
	}
	if !marked {
		return nil
	}
	return m.SavePrefixCursor(ctx, c)
}

// deletesFrom reports whether a deletion has a row at or after a seq. It assumes so if it cannot check.
func (m *Manager) deletesFrom(ctx context.Context, d *deletion, next segment.Seq) bool {
	if d.last < next || !d.within {
		return d.last >= next
	}
	ref := &d.plan.Refs[0]
	from := segment.Later(segment.Pos{Epoch: ref.Epoch, Seq: next}, d.plan.Stream.LiveFrom)
	if dense := ref.Rows == uint64(ref.Last-ref.First+1); dense || !ref.FirstPos().Less(from) {
		return true
	}
	found, err := m.hasRow(ctx, refPlan{m.cat, d.plan}, from, segment.Pos{Epoch: ref.Epoch, Seq: d.last})
	return found || err != nil
}

// Overtaken reports whether a chain's mark covers a row that is still unacknowledged.
func (m *Manager) Overtaken(ctx context.Context, p *ChainProgress) (bool, error) {
	if p.Deleted < p.At.Uploaded {
		return false, nil
	}
	at, _, err := m.Resolve(ctx, p.Chain, p.At)
	return p.Deleted >= at.Next, err
}

// OvertakenError is the error of a cursor that has missed rows in a shard.
func OvertakenError(id PrefixCursorID, shard segment.Shard) error {
	return fmt.Errorf("%w: rows of shard %d were deleted or expired before %s acknowledged them; "+
		"to continue without them, use --skip-expired (HTTP: skip_expired=true, Go: SkipExpired)", coldload.ErrTrimmed, shard, id)
}

// ExpiredUnread reports whether a chain's watermark, which has passed next, took rows of a prefix from
// there on. It lists the prefix's streams, so call it only when that has happened.
func (m *Manager) ExpiredUnread(ctx context.Context, prefix string, row *catalog.ChainRow, next segment.Seq) (missed bool, _ error) {
	expired := segment.Pos{Epoch: row.Epoch, Seq: row.WatermarkSeq}
	err := EachStream(ctx, m.cat, prefix, "", func(s *catalog.Stream) (more bool, _ error) {
		// The rows before LiveFrom were trimmed, which has left a mark if they were unread.
		from := segment.Later(segment.Pos{Epoch: row.Epoch, Seq: next}, s.LiveFrom)
		if s.Last.Less(from) || expired.Less(from) {
			return true, nil
		}
		chain, err := m.chainOf(ctx, s.Name, row.Epoch)
		if err != nil {
			return false, err
		}
		if chain != row.Chain {
			return true, nil
		}
		_, _, err = m.resumeAt(ctx, s.Name, from, true)
		if missed = isDeletion(err); missed {
			return false, nil
		}
		return true, err
	})
	if err != nil {
		return false, err
	}
	if missed {
		return true, nil
	}
	horizon, err := forgotten.Load(ctx, m.state) // after the streams, so that none is missed in between
	if err != nil {
		return false, err
	}
	for chain, last := range horizon.UnpurgedLasts(prefix) {
		if chain == row.Chain && last >= next {
			return true, nil
		}
	}
	return false, nil
}
