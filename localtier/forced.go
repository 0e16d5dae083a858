package localtier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/state/mirrortable"
	"github.com/strandline/strandline/internal/state/slotread"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// A forced delete cannot trim rows that the catalog does not have. A restart publishes them, and a
// takeover registers those in a slot that was already uploaded. So each new owner completes such
// deletes before it accepts a request.

const (
	forcedPage = 1000 // refs
	// forcedTimeout bounds how long a start waits for the upload of its backlog.
	forcedTimeout = time.Minute
)

// adoptForced follows the acquisition of a term, and precedes any change to the chain's rows.
func (s *shardLog) adoptForced(ctx context.Context, before, row catalog.ChainRow) error {
	state := statetable.Writable(s.catalog)
	pending, err := stranded.PendingIn(ctx, state, s.chain)
	if s.forced = nil; err != nil || len(pending) == 0 {
		return err
	}
	extents, err := s.mirroredExtents(ctx)
	if err != nil {
		return err
	}
	var changes []catalog.StateChange
	for _, p := range pending {
		switch {
		case p.MirroredEnd != 0:
		case p.From != row.NextSeq || !p.FollowsLease(&before):
			// The writer may have accepted rows after the delete. Clients choose timestamps, so
			// those prove nothing, and unlike salvage's skipping a trim cannot be undone.
			s.log.Warn("a forced delete did not follow the end of the writer's lease, so its unpublished rows can return; repeat the delete",
				"chain", s.chain.String(), "deleted_at", time.Unix(0, p.Forced))
			changes = append(changes, p.Remove())
			continue
		default:
			p.MirroredEnd = mirrortable.End(row.NextSeq, extents)
			changes = append(changes, p.Put())
		}
		s.forced = append(s.forced, p)
	}
	for batch := range slices.Chunk(changes, catalog.MaxPage) {
		if _, err := state.UpdateState(ctx, batch...); err != nil {
			return fmt.Errorf("update the forced deletes: %w", err)
		}
	}
	return nil
}

// completeForced publishes the shard's backlog, and deletes the rows that forced deletes cover.
func (s *shardLog) completeForced(ctx context.Context) error {
	if len(s.forced) == 0 {
		return nil
	}
	if s.wal != nil {
		if err := s.publishForced(ctx); err != nil {
			return err
		}
	}
	cat, err := catalogWith[catalog.Catalog](ctx, s.catalog, "TrimStream")
	if err != nil {
		return err
	}
	// After a crash from here on, the next owner finds the same records.
	for i := range s.forced {
		p := &s.forced[i]
		ends, err := s.forcedEnds(ctx, cat, p)
		if err == nil {
			err = journal.Batch(ctx, func(ctx context.Context) error { return s.trimForced(ctx, cat, ends, p.Purge) })
		}
		if err == nil {
			_, err = statetable.Writable(s.catalog).UpdateState(ctx, p.Remove())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// publishForced needs the bucket only if the backlog has rows of the deleted streams.
func (s *shardLog) publishForced(ctx context.Context) error {
	ends, _, err := s.streamEnds(ctx, 0)
	needed := err != nil // also if a segment was published meanwhile
	for stream := range ends {
		needed = needed || slices.ContainsFunc(s.forced, func(p stranded.Pending) bool { return p.Matches(stream) })
	}
	if needed {
		err = within(ctx, forcedTimeout, s.flush)
	}
	if err != nil {
		return fmt.Errorf("its rows must be uploaded before they can be deleted; check the bucket and start again: %w", err)
	}
	return nil
}

// forcedCut is how far a forced delete reaches in one stream.
type forcedCut struct {
	through segment.Seq
	ended   bool // at a row that is kept
}

func (s *shardLog) forcedEnds(ctx context.Context, cat catalog.Catalog, p *stranded.Pending) (map[string]forcedCut, error) {
	terms, err := cat.Terms(ctx, s.chain)
	if err != nil {
		return nil, err
	}
	cuts := map[string]forcedCut{}
	for from, more := p.From, true; more; {
		refs, err := cat.ChainRefs(ctx, s.chain, from, forcedPage)
		for i := 0; err == nil && i < len(refs); i++ {
			ref := &refs[i]
			from = ref.Last + 1
			if cut := cuts[ref.Stream]; !cut.ended && ref.Kind != catalog.RefLost && !isReserved(ref.Stream) && p.Matches(ref.Stream) {
				err = slotread.EachRow(ctx, s.classes, ref, max(p.From, ref.First), ref.Last, func(row segment.Row) bool { return cut.extend(p, terms, &row) })
				if errors.Is(err, objstore.ErrNotFound) || segment.IsStructural(err) {
					s.log.Warn("cannot read the rows that a forced delete skipped; delete the stream again", "stream", ref.Stream, "error", err)
					cut.ended, err = true, nil
				}
				cuts[ref.Stream] = cut
			}
		}
		if err != nil {
			return nil, err
		}
		more = len(refs) == forcedPage
	}
	return cuts, nil
}

// extend adds the stream's next row if the delete covers it. A mirrored row is always newer than
// the delete, which would otherwise have been refused.
func (c *forcedCut) extend(p *stranded.Pending, terms []catalog.TermRow, row *segment.Row) bool {
	i := slices.IndexFunc(terms, func(t catalog.TermRow) bool { return t.First != 0 && row.Seq <= t.LastSeq })
	c.ended = i < 0 || row.Seq < p.MirroredEnd ||
		!p.Deletes(stranded.Rows{Fork: segment.Pos{Epoch: p.Epoch, Seq: p.From}, Term: terms[i].Term, Written: row.Time})
	if !c.ended {
		c.through = row.Seq
	}
	return !c.ended
}

// trimForced trims by position, so an owner that stalls here cannot delete its successor's rows.
func (s *shardLog) trimForced(ctx context.Context, cat catalog.Catalog, cuts map[string]forcedCut, purge bool) error {
	for _, name := range slices.Sorted(maps.Keys(cuts)) {
		if cuts[name].through == 0 {
			continue
		}
		stream, err := cat.TrimStream(ctx, name, segment.Pos{Epoch: s.chain.Epoch, Seq: cuts[name].through + 1})
		if err == nil && purge {
			err = cat.Arm(ctx, catalog.DutyPurge, catalog.StreamID(stream.ID), "", 0)
		}
		if err != nil {
			return fmt.Errorf("stream %q: %w", name, err)
		}
	}
	return nil
}
