package coldload

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/streams/holes"
	"github.com/strandline/strandline/segment"
)

// walkStream runs w for a stream. It must follow the plan that w.planned comes from.
func (r *Reader) walkStream(ctx context.Context, stream string, w *mirrorWalk) (err error) {
	if w.table = r.mirror.Table(); w.table == nil {
		return nil
	}
	tops, err := r.catalog.Topologies(ctx)
	if err != nil {
		return fmt.Errorf("read the mirrored rows of stream %q: %w", stream, err)
	}
	w.reader, w.query.Stream = r, stream
	for i := range tops {
		// The newest epoch is always listed, because an empty list selects every chain.
		if t := &tops[i]; t.State != catalog.TopologyClosed || i == len(tops)-1 {
			w.query.After = append(w.query.After, mirrortable.Cursor{Chain: segment.Chain{Epoch: t.Epoch, Shard: segment.ShardOf(stream, t.Shards)}})
		}
	}
	err = w.run(ctx)
	if damage, ok := errors.AsType[*mirrorDamage](err); ok {
		return &ReadError{Stream: stream, At: damage.at, Kind: damage.kind, Detail: damage.Error() + "; " + mirrorAdvice}
	}
	return err
}

// afterPlan returns the position after a stream's published rows, and whether a read that ends at
// to may need mirrored ones. So may a read of a stream that is unknown, or deleted as far as it is published.
func afterPlan(p *catalog.Plan, planErr error, to segment.Pos) (_ segment.Pos, needed bool) {
	if planErr == nil {
		return p.Stream.Last.Next(), to == segment.Pos{} || p.Stream.Last.Less(to)
	}
	if gone, ok := errors.AsType[*ReadError](planErr); ok {
		return gone.First, gone.At == segment.Pos{} && errors.Is(gone.Kind, ErrDeleted)
	}
	return segment.Pos{}, errors.Is(planErr, catalog.ErrNotFound)
}

// mirrored delivers the rows after the last plan, which may have failed with planErr. If rows were
// published since that plan, it reports that the read needs another.
func (rd *reading) mirrored(ctx context.Context, p *catalog.Plan, planErr error) (again bool, _ error) {
	planned, needed := afterPlan(p, planErr, rd.to)
	if !needed || rd.publishedOnly {
		return false, planErr
	}
	w := &mirrorWalk{planned: planned, next: rd.next, to: rd.to, ttl: p.TTL, gaps: rd.watcher.IfGaps(), yield: func(row ShardRow) bool {
		if !rd.times.contains(row.Time) {
			return true
		}
		rd.left, rd.fromStart = rd.left-1, false
		return rd.yield(Row{Epoch: row.Epoch, Term: row.Term, Row: row.Row}, nil) && rd.left > 0
	}}
	switch err := rd.reader.walkStream(ctx, rd.stream, w); {
	case errors.Is(err, mirror.ErrAbsorbed):
		rd.next, rd.to, rd.trimmed = w.next, w.to, true // the published rows may be trimmed already
		return true, nil
	case err != nil || w.found:
		return false, err
	}
	return false, planErr
}

// withMirrored scans the published rows, and then the mirrored ones.
func (sc *scan) withMirrored(ctx context.Context, row catalog.ChainRow) error {
	for {
		if err := sc.stretches(ctx, row); err != nil || sc.over || sc.loss != nil || sc.reachedTo() || row.Closed {
			return err
		}
		err := sc.mirrored(ctx)
		if damage, ok := errors.AsType[*mirrorDamage](err); ok {
			return &ScanError{Chain: sc.chain, At: damage.at.Seq, Kind: damage.kind, Detail: damage.Error() + "; " + mirrorAdvice}
		}
		if !errors.Is(err, mirror.ErrAbsorbed) {
			return err
		}
		if row, err = sc.look(ctx, false); err != nil {
			return err
		}
	}
}

func (sc *scan) mirrored(ctx context.Context) error {
	if sc.bounds.PublishedOnly {
		return nil
	}
	table := sc.reader.mirror.Table()
	if table == nil {
		return nil
	}
	w := &mirrorWalk{
		reader: sc.reader, table: table, query: mirrortable.Query{After: []mirrortable.Cursor{{Chain: sc.chain}}},
		next: sc.pos(sc.next), ttl: sc.ttl,
		yield: func(row ShardRow) bool {
			if !strings.HasPrefix(row.Stream, "~") && sc.times.contains(row.Time) {
				sc.left--
				sc.over = !sc.yield(row, nil) || sc.left == 0
			}
			return !sc.over
		},
	}
	if to := sc.bounds.To.Seq; to != 0 {
		w.to = sc.pos(to)
	}
	err := w.run(ctx)
	sc.next, sc.bounds.To = w.next.Seq, w.to
	return err
}

// searchMirror counts the wanted rows after the published ones. The stream's plan may have failed
// with planErr, which it returns unless mirrored rows make up for it.
func (s *tailSearch) searchMirror(ctx context.Context, p *catalog.Plan, planErr error) error {
	planned, needed := afterPlan(p, planErr, s.bounds.To)
	if !needed || s.bounds.PublishedOnly {
		return planErr
	}
	tail := holes.Tail{Want: s.want, To: s.bounds.To}
	w := &mirrorWalk{planned: planned, next: s.from, to: s.bounds.To, ttl: p.TTL, gaps: s.gaps, yield: func(row ShardRow) bool {
		if s.bounds.times().contains(row.Time) {
			tail.Add(segment.Pos{Epoch: row.Epoch, Seq: row.Seq}, holes.LastSeq(s.gaps, row.Seq))
		}
		return true
	}}
	if err := s.reader.walkStream(ctx, s.stream, w); err != nil {
		return err
	}
	if !w.found {
		return planErr
	}
	start, found := tail.Start()
	if s.start, s.found = later(s.start, w.next), found; s.found > 0 {
		s.start = start
	}
	return nil
}
