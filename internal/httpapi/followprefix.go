package httpapi

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread/feed"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// followedTo is the line after each batch of a prefix follow, and after the rows that a filter has omitted.
type followedTo struct {
	Position   string `json:"position"`
	NoSeverity bool   `json:"no_severity,omitempty"`
	Uncertain  bool   `json:"uncertain,omitempty"`
}

func newFollowedTo(position string, filter *rowformat.Filter) followedTo {
	return followedTo{Position: position, NoSeverity: filter.NoSeverity(), Uncertain: filter.Uncertain()}
}

func (followedTo) endsBatch() {}

// rowsByPrefix serves GET /v1/rows. The reads that keep a position in each shard count as followers.
func (s *server) rowsByPrefix(w http.ResponseWriter, r *http.Request) {
	query, serve := r.URL.Query(), s.followPrefix
	fromEnd := query.Has("tail") || query.Get("from") == "now"
	switch {
	case !query.Has("prefix"):
		s.fail(w, r, errNoPrefix)
		return
	case tailsOwnedPrefix(r):
		serve = s.tailOwnedPrefix
	case !isFollow(r) && !fromEnd && !query.Has("after"):
		s.reading(s.readPrefix).ServeHTTP(w, r)
		return
	}
	var err error
	if !take(s.places.follows, accountOf(w), func() { err = serve(w, r) }) {
		err = broker.ErrBusy
	}
	if err != nil {
		s.fail(w, r, err)
	}
}

func prefixFollowOf(r *http.Request, epoch segment.Epoch) (q broker.PrefixFollow, b bounds, _ error) {
	query := r.URL.Query()
	q.Prefix, q.After = query.Get("prefix"), query.Get("after")
	query.Del("after") // it is not the position of a stream
	rest := r.Clone(r.Context())
	rest.URL.RawQuery = query.Encode()
	b, err := asksOf(rest, epoch)
	if err != nil {
		return q, b, err
	}
	if b.From != (segment.Pos{}) || query.Has("shard") || !b.Until.IsZero() || b.Published || !canFollow(b.format) {
		return q, b, fmt.Errorf("%w: with follow, tail or after, a read by prefix takes only since, limit, contains, severity, where, format=logs and from=now", broker.ErrInvalid)
	}
	q.Since, q.Limit, q.Follow, q.FromEnd, q.Tail = b.Since, b.Limit, b.follow, b.FromEnd, b.Tail
	q.Filter = b.Filter
	if q.FromEnd && !q.Follow && q.Tail > 0 { // it must not run on into newer rows
		q.Limit = min(cmp.Or(q.Limit, q.Tail), q.Tail)
	}
	return q, b, nil
}

// followPrefix has written no response if it returns an error.
func (s *server) followPrefix(w http.ResponseWriter, r *http.Request) error {
	session := s.session(w, r)
	q, b, err := prefixFollowOf(r, session.Epoch())
	if err != nil {
		return err
	}
	noteAssumedUTC(w, b.assumedUTC)
	s.decodeFields(r, session, b.filter)
	if r.Method == http.MethodHead {
		q.Follow, q.Limit = false, 1
	}
	if b.format == rowformat.Logs {
		s.followAdmitted(w, r, &bounds{format: b.format, manyStreams: true}, func(out feed.Sink) error {
			return session.FollowPrefix(r.Context(), q, func(rows [][]broker.Row, _ string) error {
				markOmissions(w, b.filter)
				return sendBatch(out, rows)
			})
		})
		return nil
	}
	if err := mustAccept(r.Header, ndjsonType, jsonType); err != nil {
		return err
	}
	var out *batchWriter
	err = session.FollowPrefix(r.Context(), q, func(rows [][]broker.Row, position string) error {
		if out == nil {
			out = s.newBatchWriter(w, r, session)
			w.Header().Set("Cache-Control", "no-store")
			w.Header().Set("X-Accel-Buffering", "no")
		}
		if err := out.writeBatch(rows, newFollowedTo(position, b.filter)); err != nil {
			return err
		}
		return cmp.Or(out.write(), out.control.Flush())
	})
	switch {
	case out == nil:
		return err
	case err == nil:
		markOpenTransaction(w, session)
		_ = out.finish() // the client may be gone
	case out.gone || r.Context().Err() != nil && !errors.Is(err, access.ErrRevoked):
	default:
		p := s.problemFor(err)
		p.RequestID = requestID(w)
		s.log(w, r, p, err)
		out.buf = append(append(out.buf, errorLine(p)...), '\n')
		_ = out.write() // the client may be gone
		breakOff(w, r)
	}
	return nil
}

func sendBatch(out feed.Sink, batch [][]broker.Row) error {
	for _, rows := range batch {
		for i := range rows {
			if err := out.Row(&rows[i]); err != nil {
				return err
			}
		}
	}
	return out.Flush()
}

// tailsOwnedPrefix reports whether a read is one for tailOwnedPrefix.
func tailsOwnedPrefix(r *http.Request) bool {
	return r.URL.Path == "/v1/rows" && r.URL.Query().Has("wait")
}

// tailOwnedPrefix serves another process, which follows a prefix in one of this writer's shards.
func (s *server) tailOwnedPrefix(w http.ResponseWriter, r *http.Request) error {
	session, query := s.session(w, r), r.URL.Query()
	b, err := asksOf(r, session.Epoch())
	wait, waitErr := waitOf(r)
	if err := cmp.Or(err, waitErr); err != nil {
		return err
	}
	shard, err := strconv.ParseUint(query.Get("shard"), 10, 32)
	if err != nil || b.From.Seq == 0 {
		return fmt.Errorf("%w: wait is for requests between servers; use follow=true, or a prefix cursor", broker.ErrInvalid)
	}
	start, rows := session.TailPrefixOwned(r.Context(), query.Get("prefix"), segment.Shard(shard), b.Range, wait)
	setOrigin(w, start.Origin)
	if start.Resume != nil {
		w.Header().Set(resumeHeader, resumeParameter(start.Resume))
	}
	s.stream(w, r, session, rows, false)
	return nil
}
