package coldload

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// TailStart returns the position of the first of the last n rows that RowsWithin would yield
// without a limit, and how many of them exist. If none do, or n is 0, the position is after the
// stream's last row. The search runs backwards and counts rows from refs and chunk tables, so
// without a time bound its cost depends on n, not on the length of the stream.
func (r *Reader) TailStart(ctx context.Context, stream string, from segment.Pos, b Bounds, n int) (start segment.Pos, rows int, err error) {
	if err := b.checkEnd(stream); err != nil {
		return start, 0, err
	}
	for range r.cfg.Replans {
		s := tailSearch{reader: r, stream: stream, from: from, bounds: b, want: n, gaps: b.Watcher.IfGaps()}
		if err = s.run(ctx); !errors.Is(err, mirror.ErrAbsorbed) && (!s.started || !isGone(err) && !isTrimmed(err)) {
			return s.start, s.found, err
		}
	}
	if errors.Is(err, mirror.ErrAbsorbed) {
		err = &ReadError{Stream: stream, Kind: objstore.ErrUnavailable, Err: errRefsChanged}
	}
	if isGone(err) {
		err = &ReadError{Stream: stream, Kind: ErrLost, Detail: "the catalog references a missing object", Err: err}
	}
	return start, 0, err
}

// tailSearch is one attempt of TailStart. Compaction or a trim can invalidate it.
type tailSearch struct {
	reader *Reader
	stream string
	from   segment.Pos
	bounds Bounds
	want   int
	gaps   *records.Watcher // nil unless cleaned rows count

	erased  erasure.Seqs // in the epoch of the ref that is being searched
	started bool
	last    segment.Pos // the highest position not searched yet
	start   segment.Pos
	found   int
}

func (s *tailSearch) plan(ctx context.Context, from, to segment.Pos, refs int) (catalog.Plan, error) {
	p, err := s.reader.catalog.Plan(ctx, catalog.PlanRequest{Stream: s.stream, From: from, To: to, Limit: refs})
	if err != nil {
		return p, fmt.Errorf("find the end of stream %q: %w", s.stream, err)
	}
	return p, nil
}

func (s *tailSearch) done() bool {
	return s.found == s.want || s.last.Seq == 0 || s.last.Less(s.from)
}

func (s *tailSearch) run(ctx context.Context) error {
	p, err := s.plan(ctx, s.bounds.To, segment.Pos{}, 1)
	if err == nil && p.Stream.Deleted {
		err = checkStart(p, s.stream, s.from)
	}
	if err != nil {
		return s.searchMirror(ctx, &p, err)
	}
	s.started, s.last = true, p.Stream.Last
	s.start = later(s.from, later(s.last.Next(), p.LiveIn(s.last.Epoch)))
	if err := s.searchMirror(ctx, &p, nil); err != nil {
		return err
	}
	if to := s.bounds.To; to != (segment.Pos{}) && to.Less(s.last) {
		if s.last = to; len(p.Refs) > 0 && to.Less(p.Refs[0].FirstPos()) {
			s.last = p.Refs[0].PrevLast
		}
	}
	// Plans only run forwards, so each covers a window of seqs that ends at s.last. The window
	// grows until its refs no longer fit one plan.
	for width := segment.Seq(s.want); !s.done(); { //nolint:gosec // a count
		width = min(max(width, 1), s.last.Seq)
		p, err := s.plan(ctx, segment.Pos{Epoch: s.last.Epoch, Seq: s.last.Seq - width + 1}, s.last, s.reader.cfg.PlanRefs)
		switch {
		case err != nil || p.Dead(s.last):
			return err
		case p.More:
			width /= 4
			continue
		case len(p.Refs) <= s.reader.cfg.PlanRefs/4:
			width *= 4
		}
		if err := s.searchPlan(ctx, &p); err != nil {
			return err
		}
	}
	return nil
}

func (s *tailSearch) searchPlan(ctx context.Context, p *catalog.Plan) error {
	for i := len(p.Refs) - 1; i >= 0 && !p.Refs[i].LastPos().Less(s.last); i-- {
		ref := &p.Refs[i]
		if err := s.searchRef(ctx, ref, later(s.from, p.LiveIn(ref.Epoch))); err != nil {
			return err
		}
		if s.last = ref.PrevLast; i == 0 || s.done() {
			return nil
		}
	}
	return hole(s.stream, s.last, "no ref serves this row")
}

// searchRef counts the wanted rows of a ref, none of which is before floor.
func (s *tailSearch) searchRef(ctx context.Context, ref *catalog.Ref, floor segment.Pos) (err error) {
	if s.erased, err = s.reader.cfg.Erasures.OfRef(ctx, ref); err != nil {
		return err
	}
	floor, s.last = later(floor, ref.FirstPos()), segment.Pos{Epoch: ref.Epoch, Seq: min(s.last.Seq, ref.Last)}
	if whole := chunkOf(ref); s.countUnread(&whole, floor.Seq) {
		return nil
	}
	pieces, err := s.reader.loadFooters(ctx, []*catalog.Ref{ref}).pieces(ref, floor.Seq)
	if err != nil {
		return err
	}
	for _, p := range slices.Backward(pieces) {
		if !s.countUnread(&p.chunk, floor.Seq) {
			if err := s.countByReading(ctx, &p.chunk, floor.Seq); err != nil {
				return err
			}
		}
	}
	return nil
}

// allWanted reports whether every row of a chunk is within the bounds.
func (s *tailSearch) allWanted(c *segment.Chunk, floor segment.Seq) bool {
	return c.First >= floor && c.Last <= s.last.Seq && s.bounds.times().covers(c.MinTime, c.MaxTime)
}

// countUnread counts a chunk's wanted rows if its description is enough for that.
func (s *tailSearch) countUnread(c *segment.Chunk, floor segment.Seq) bool {
	first, last := max(c.First, floor), min(c.Last, s.last.Seq)
	missing, times := uint64(s.want-s.found), s.bounds.times() //nolint:gosec // found <= want
	rows := c.Rows
	switch {
	case missing == 0 || first > last || !times.overlaps(c.MinTime, c.MaxTime):
		return true
	case s.gaps == nil && (c.Codec.HasGaps() || s.erased.Overlaps(first, last)):
		return false
	case uint64(c.Last-c.First)+1 == c.Rows && times.covers(c.MinTime, c.MaxTime): // consecutive seqs
		rows = min(missing, uint64(last-first)+1)
		first = last + 1 - segment.Seq(rows)
	case rows == 0 || rows > missing || !s.allWanted(c, floor):
		return false
	}
	s.start, s.found = segment.Pos{Epoch: c.Epoch, Seq: first}, s.found+int(rows) //nolint:gosec // at most missing
	return true
}

func (s *tailSearch) countByReading(ctx context.Context, c *segment.Chunk, floor segment.Seq) error {
	b := s.bounds
	// A read that reaches its limit keeps the chunk, so the caller does not download it again.
	b.To, b.Limit = segment.Pos{Epoch: c.Epoch, Seq: min(c.Last, s.last.Seq)}, int(c.Rows) //nolint:gosec // a chunk has at most 64 MiB
	var seqs []segment.Seq
	gaps := map[segment.Seq]segment.Gap{}
	for row, err := range s.reader.RowsWithin(ctx, s.stream, segment.Pos{Epoch: c.Epoch, Seq: max(c.First, floor)}, b) {
		if err != nil {
			return err
		}
		if seqs = append(seqs, row.Seq); s.gaps != nil && s.gaps.Gap {
			gaps[row.Seq] = segment.Gap{Tally: segment.Tally{First: row.Seq, Last: segment.Seq(s.gaps.Last), Rows: uint64(s.gaps.Count)}}
		}
	}
	for i := len(seqs) - 1; i >= 0 && s.found < s.want; i-- {
		first, rows := seqs[i], 1
		if g, ok := gaps[first]; ok {
			g = g.Cut(first, b.To.Seq)
			if rows = min(int(g.Rows), s.want-s.found); rows == 0 {
				continue
			}
			first = g.Seq(g.Rows - uint64(rows))
		}
		s.start, s.found = segment.Pos{Epoch: c.Epoch, Seq: first}, s.found+rows
	}
	return nil
}
