package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// resumeHeader is the parameter that replaces tail= or from=now when a follower reconnects before
// its first row. Repeating the original request would skip the rows appended in between.
const resumeHeader = "Strandline-Resume"

// maxTailWindow bounds the seqs that one step of a search in local files collects.
const maxTailWindow = 1 << 16

// tailFinder is a Reader that can search backwards.
type tailFinder interface {
	TailStart(ctx context.Context, stream string, from segment.Pos, b coldload.Bounds, n int) (segment.Pos, int, error)
}

// streamEnd is where the last rows of a stream start, or the position after it if rows is 0.
type streamEnd struct {
	start segment.Pos
	rows  int
	// claim is the position before start if a takeover can still invalidate it.
	claim *segment.Token
}

// seekEnd replaces a request's tail with a position. The limit becomes 0 if there is nothing to read.
func (s *server) seekEnd(ctx context.Context, w http.ResponseWriter, stream string, b *bounds) error {
	if b.token != nil {
		if err := s.Reader.Check(ctx, stream, *b.token); err != nil {
			return err
		}
	}
	end, err := s.findEnd(ctx, stream, b)
	switch {
	case err == nil, b.follow && isAbsent(err):
	case errors.Is(err, catalog.ErrNotFound) && s.Writer != nil && end.claim == nil:
		return cmp.Or(s.servedElsewhere(ctx, stream), err) // its owner may have unpublished rows
	default:
		return err
	}
	if b.from.Less(end.start) {
		b.from, b.token, b.claim = end.start, nil, end.claim
	}
	switch {
	case !b.follow:
		b.limit = min(b.limit, end.rows)
	case b.claim != nil:
		w.Header().Set(resumeHeader, "after="+b.claim.String())
	case b.from == segment.Pos{}:
		w.Header().Set(resumeHeader, "from=")
	default:
		w.Header().Set(resumeHeader, "from="+b.from.String())
	}
	return nil
}

// seekFollower is seekEnd within the limit on concurrent reads, which is far below that on followers.
func (s *server) seekFollower(w http.ResponseWriter, r *http.Request, b *bounds) error {
	select {
	case s.places.reads <- struct{}{}:
		defer func() { <-s.places.reads }()
		return s.seekEnd(r.Context(), w, r.PathValue("stream"), b)
	case <-r.Context().Done():
		return context.Cause(r.Context())
	}
}

// isAbsent reports that a stream has no rows in the bucket. It may have unpublished ones.
func isAbsent(err error) bool {
	return errors.Is(err, catalog.ErrNotFound) || errors.Is(err, coldload.ErrDeleted)
}

func (s *server) findEnd(ctx context.Context, stream string, b *bounds) (end streamEnd, err error) {
	finder, ok := s.Reader.(tailFinder)
	if !ok {
		return end, fmt.Errorf("%w: this server cannot read from the end of a stream", errBadRequest)
	}
	search := localSearch{src: &streamSource{server: s, name: stream}, bounds: b, cold: b.cold()}
	if t := search.src.owner(); t != nil {
		switch err := search.run(ctx, t); {
		case err == nil:
			end = search.end
		case !b.follow || !stopped(err):
			return end, err
		default:
			search.cold = b.cold()
		}
	}
	if search.exists && end.claim != nil && end.rows == b.tail {
		return end, nil
	}
	start, rows, err := finder.TailStart(ctx, stream, b.from, search.cold, b.tail-end.rows)
	switch {
	case search.exists && isAbsent(err):
		return end, nil
	case err == nil && (rows > 0 || end.claim == nil):
		return streamEnd{start: start, rows: end.rows + rows}, nil
	}
	return end, err
}

// localSearch looks backwards through the rows that only a stream's owner has.
type localSearch struct {
	src    *streamSource
	bounds *bounds

	end    streamEnd
	cold   coldload.Bounds // what remains to be searched in the bucket
	exists bool            // the stream is known to exist
}

func (l *localSearch) run(ctx context.Context, t *tail) error {
	for range maxTurns {
		var notLocal *localtier.NotLocalError
		if err := l.search(ctx, t); !errors.As(err, &notLocal) {
			l.end.claim = &segment.Token{Epoch: t.epoch, Term: t.terms[l.src.chainIn(t).Shard], Seq: l.end.start.Seq - 1}
			return err
		}
	}
	return fmt.Errorf("%w: local segments were deleted during the read; try again", catalog.ErrUnavailable)
}

func (l *localSearch) search(ctx context.Context, t *tail) error {
	first, next, err := t.writer.LocalShard(ctx, l.src.chainIn(t).Shard)
	if err != nil {
		return err
	}
	// The plan is newer than first, so it includes every row that has left the disk.
	p, err := l.src.Catalog.Plan(ctx, catalog.PlanRequest{Stream: l.src.name, From: segment.Pos{Epoch: t.epoch, Seq: 1}, Limit: 1})
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	floor := later(segment.Pos{Epoch: t.epoch, Seq: max(first, 1)}, later(p.LiveFrom, p.Stream.Last.Next()))
	if floor.Epoch != t.epoch {
		return localtier.ErrClosed
	}
	l.end = streamEnd{start: segment.Pos{Epoch: t.epoch, Seq: max(next, floor.Seq)}}
	l.exists, l.cold = err == nil && !p.Stream.Deleted, l.bounds.cold()
	// Rows that are published during the search must not be counted twice.
	if below := (segment.Pos{Epoch: t.epoch, Seq: floor.Seq - 1}); l.cold.To == (segment.Pos{}) || below.Less(l.cold.To) {
		l.cold.To = below
	}
	for width := segment.Seq(256); next > floor.Seq && (l.end.rows < l.bounds.tail || !l.exists); width = min(4*width, maxTailWindow) {
		from := next - min(width, next-floor.Seq)
		if err := l.count(ctx, t, from, next-1); err != nil {
			return err
		}
		next = from
	}
	return nil
}

func (l *localSearch) count(ctx context.Context, t *tail, from, to segment.Seq) error {
	b := l.bounds
	minTime, maxTime := l.cold.MinTime(), l.cold.MaxTime()
	var wanted []segment.Pos
	for row, err := range t.writer.Read(ctx, l.src.name, from, to) {
		if err != nil {
			return err
		}
		l.exists = true
		pos := segment.Pos{Epoch: t.epoch, Seq: row.Seq}
		if minTime <= row.Time && row.Time <= maxTime && !pos.Less(b.from) && (b.to == segment.Pos{} || !b.to.Less(pos)) {
			wanted = append(wanted, pos)
		}
	}
	if n := min(len(wanted), b.tail-l.end.rows); n > 0 {
		l.end.start, l.end.rows = wanted[len(wanted)-n], l.end.rows+n
	}
	return nil
}
