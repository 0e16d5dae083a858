package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/streams/streamops"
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

func (s *server) listCursors(w http.ResponseWriter, r *http.Request) (page cursorPage, err error) {
	q := r.URL.Query()
	query := streamops.CursorQuery{Stream: q.Get("stream"), After: q.Get("after")}
	if query.Limit, err = limitOf(q.Get("limit"), DefaultPage, MaxPage); err != nil {
		return page, err
	}
	if query.CatalogOnly, err = boolParam(q, "estimate"); err != nil {
		return page, err
	}
	page.Cursors, page.Next, err = s.session(w, r).Cursors(r.Context(), query)
	return page, err
}

func cursorOf(r *http.Request) streamops.CursorID {
	return streamops.CursorID{Stream: r.PathValue("stream"), Name: r.PathValue("name")}
}

// pullCursor sends the rows after a cursor, or with after=, the rest of an interrupted pull.
func (s *server) pullCursor(w http.ResponseWriter, r *http.Request) {
	session, q := s.session(w, r), r.URL.Query()
	rows, err := broker.ParseRange("", q.Get("after"), "", session.Epoch())
	if err == nil {
		rows.Limit, err = limitOf(q.Get("limit"), defaultPull, MaxPull)
	}
	if err == nil {
		err = checkStreamEpoch(w, r, session, rows)
	}
	wait, waitErr := waitOf(r)
	if err = cmp.Or(err, waitErr); err != nil {
		s.fail(w, r, err)
		return
	}
	setOrigin(w, session.RecordedOrigin(r.Context(), r.PathValue("stream")))
	s.stream(w, r, session, session.PullCursor(r.Context(), cursorOf(r), rows, wait), true)
}

func (s *server) ackCursor(w http.ResponseWriter, r *http.Request) (out cursorMoved, err error) {
	last, err := ackedRow(r)
	if err != nil {
		return out, err
	}
	out.CursorID = cursorOf(r)
	out.Next, err = s.session(w, r).AckCursor(r.Context(), out.CursorID, last)
	return out, err
}

// ackedRow reads {"token": "TOKEN or EPOCH.SEQ"}.
func ackedRow(r *http.Request) (broker.Position, error) {
	var in struct {
		Token string `json:"token"`
	}
	const want = `send {"token": "e1.t1.42"} with the token, or EPOCH.SEQ, of the last processed row`
	if err := decodeBody(r, &in); err != nil {
		return broker.Position{}, fmt.Errorf("%w; %s", err, want)
	}
	if !strings.Contains(in.Token, ".") {
		return broker.Position{}, fmt.Errorf("%w: %s", broker.ErrInvalid, want)
	}
	return broker.ParsePosition("token", in.Token, 0)
}

func (s *server) resetCursor(w http.ResponseWriter, r *http.Request) (out cursorMoved, err error) {
	session := s.session(w, r)
	var to broker.Position
	switch text := r.URL.Query().Get("to"); text {
	case "", "start":
	case "end", "now":
		to.Pos = streamops.End
	default:
		if to, err = broker.ParsePosition("to", text, session.Epoch()); err != nil {
			return out, fmt.Errorf("%w; or use start or end", err)
		}
	}
	if to.Bare {
		noteAssumedEpoch(w, to.Epoch)
	}
	out.CursorID = cursorOf(r)
	out.Next, err = session.ResetCursor(r.Context(), out.CursorID, to)
	return out, err
}

func (s *server) removeCursor(w http.ResponseWriter, r *http.Request) (map[string]string, error) {
	return map[string]string{"status": "removed"}, s.session(w, r).RemoveCursor(r.Context(), cursorOf(r))
}
