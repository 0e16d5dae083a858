package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

type cursorPage struct {
	Cursors []streamops.CursorStatus `json:"cursors"`
	Next    string                   `json:"next,omitempty"`
}

// cursorMoved is the response to an acknowledgement or a reset.
type cursorMoved struct {
	streamops.CursorID
	Next segment.Pos `json:"next"`
}

func (s *server) listCursors(_ http.ResponseWriter, r *http.Request) (page cursorPage, err error) {
	ctx, q := r.Context(), r.URL.Query()
	query := streamops.CursorQuery{Stream: q.Get("stream"), After: q.Get("after")}
	if query.Limit, err = limitOf(q.Get("limit"), DefaultPage, MaxPage); err != nil {
		return page, err
	}
	if err := segment.CheckStream(query.Stream); err != nil && query.Stream != "" {
		return page, err
	}
	query.Local = func(stream string, from segment.Pos) int64 { return s.countLocal(ctx, stream, from) }
	page.Cursors, page.Next, err = s.Streams.Cursors(ctx, query)
	return page, err
}

// countLocal counts a stream's rows on this writer's disk from a position on, as far as it can read them.
func (s *server) countLocal(ctx context.Context, stream string, from segment.Pos) int64 {
	src := streamSource{server: s, name: stream}
	t := src.owner()
	if t == nil {
		return 0
	}
	first, next, err := t.writer.LocalShard(ctx, src.chainIn(t).Shard)
	if from = later(from, segment.Pos{Epoch: t.epoch, Seq: first}); err != nil || from.Epoch != t.epoch || from.Seq >= next {
		return 0
	}
	n, _ := streamops.Count(src.local(ctx, t, from.Seq, next-1))
	return n
}

// preferOwner refers a request to the stream's owner, which has rows that are not uploaded yet.
// Without a live owner, any process that may change the catalog serves it.
func (s *server) preferOwner(ctx context.Context, stream string) error {
	src := streamSource{server: s, name: stream}
	if err := s.mayTrim(ctx, stream); errors.Is(err, errNoTrimmer) {
		return errReadOnly
	} else if err != nil || s.Writer == nil || src.owner() != nil {
		return err
	}
	return s.servedElsewhere(ctx, stream)
}

// cursorOf returns the request's cursor, if this server should serve it.
func (s *server) cursorOf(r *http.Request) (streamops.CursorID, error) {
	id := streamops.CursorID{Stream: r.PathValue("stream"), Name: r.PathValue("name")}
	if err := id.Check(); err != nil {
		return id, err
	}
	return id, s.preferOwner(r.Context(), id.Stream)
}

// pullCursor sends the rows after a cursor, or with after=, the rest of an interrupted pull.
func (s *server) pullCursor(w http.ResponseWriter, r *http.Request) {
	ctx, stream := r.Context(), r.PathValue("stream")
	b, err := s.pullBounds(r)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	unread := func(yield func(coldload.ShardRow, error) bool) {
		for row, err := range s.rows(ctx, stream, b.from, b.cold()) {
			// The cursor can be at the end of a stream that has no uploaded row yet.
			if errors.Is(err, catalog.ErrNotFound) || !yield(row, err) {
				return
			}
		}
	}
	rows := coldload.Checked(unread, b.token, func(tok segment.Token) error {
		return s.Reader.Check(ctx, stream, tok)
	})
	s.stream(w, r, b.limit, rowSeq{rows: rows, termIn: s.termsOf(ctx, stream)})
}

func (s *server) pullBounds(r *http.Request) (b bounds, err error) {
	ctx, q := r.Context(), r.URL.Query()
	if b, err = boundsOf(q, s.Epoch); err != nil {
		return b, err
	}
	if b.limit, err = limitOf(q.Get("limit"), defaultPull, MaxPull); err != nil {
		return b, err
	}
	id, err := s.cursorOf(r)
	if err != nil || q.Get("after") != "" {
		return b, err
	}
	b.from, b.token, err = s.Streams.OpenCursor(ctx, id, func() error {
		for _, err := range s.rows(ctx, id.Stream, segment.Pos{}, coldload.Bounds{Limit: 1}) {
			if !errors.Is(err, localtier.ErrNotOwner) {
				return err
			}
		}
		return fmt.Errorf("stream %q: %w", id.Stream, catalog.ErrNotFound)
	})
	return b, err
}

// termsOf returns a function that gives the term for the tokens of a stream's rows in an epoch.
func (s *server) termsOf(ctx context.Context, stream string) func(segment.Epoch) segment.Term {
	src, terms := streamSource{server: s, name: stream}, map[segment.Epoch]segment.Term{}
	if t := src.owner(); t != nil {
		terms[t.epoch] = t.terms[src.chainIn(t).Shard]
	}
	return func(e segment.Epoch) segment.Term {
		term, known := terms[e]
		if !known {
			// These rows are uploaded. If the lookup fails they have no token, and EPOCH.SEQ serves as one.
			if chain, err := src.chain(ctx, e); err == nil {
				if row, err := s.Catalog.Chain(ctx, chain); err == nil {
					term = row.LastTerm
				}
			}
			terms[e] = term
		}
		return term
	}
}

func (s *server) ackCursor(w http.ResponseWriter, r *http.Request) (out cursorMoved, err error) {
	if out.CursorID, err = s.cursorOf(r); err != nil {
		return out, err
	}
	last, err := ackedRow(w, r)
	if err != nil {
		return out, err
	}
	var localEnd segment.Token
	src := streamSource{server: s, name: out.Stream}
	if t := src.owner(); t != nil {
		shard := src.chainIn(t).Shard
		_, next, err := t.writer.LocalShard(r.Context(), shard)
		if err != nil {
			return out, err
		}
		localEnd = segment.Token{Epoch: t.epoch, Term: t.terms[shard], Seq: max(next, 1) - 1}
	}
	out.Next, err = s.Streams.Ack(r.Context(), out.CursorID, last, localEnd)
	return out, err
}

// ackedRow reads {"token": "TOKEN or EPOCH.SEQ"}. A bare seq would be ambiguous after a reshard.
func ackedRow(w http.ResponseWriter, r *http.Request) (segment.Token, error) {
	var in struct {
		Token string `json:"token"`
	}
	const want = `send {"token": "e1.t1.42"} with the token, or EPOCH.SEQ, of the last processed row`
	if err := decodeBody(w, r, maxTrimBody, &in); err != nil {
		return segment.Token{}, fmt.Errorf("%w; %s", err, want)
	}
	if !strings.Contains(in.Token, ".") {
		return segment.Token{}, fmt.Errorf("%w: %s", errBadRequest, want)
	}
	pos, token, err := positionOf("token", in.Token, 0)
	if token != nil {
		return *token, err
	}
	return segment.Token{Epoch: pos.Epoch, Seq: pos.Seq}, err
}

func (s *server) resetCursor(_ http.ResponseWriter, r *http.Request) (out cursorMoved, err error) {
	if out.CursorID, err = s.cursorOf(r); err != nil {
		return out, err
	}
	var to segment.Pos
	var token *segment.Token
	switch text := r.URL.Query().Get("to"); text {
	case "", "start":
	case "end", "now":
		to = streamops.End
	default:
		if to, token, err = positionOf("to", text, s.Epoch); err != nil {
			return out, fmt.Errorf("%w; or use start or end", err)
		}
	}
	if _, err := s.flushed(r.Context(), out.Stream); err != nil {
		return out, err
	}
	if token != nil {
		if err := s.Reader.Check(r.Context(), out.Stream, *token); err != nil {
			return out, err
		}
	}
	out.Next, err = s.Streams.ResetCursor(r.Context(), out.CursorID, to)
	return out, err
}

func (s *server) removeCursor(_ http.ResponseWriter, r *http.Request) (map[string]string, error) {
	if s.Trimmer == nil {
		return nil, errReadOnly
	}
	id := streamops.CursorID{Stream: r.PathValue("stream"), Name: r.PathValue("name")}
	return map[string]string{"status": "removed"}, s.Streams.RemoveCursor(r.Context(), id)
}
