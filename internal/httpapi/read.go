package httpapi

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread/feed"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// Line is a row as NDJSON.
type Line struct {
	Stream string        `json:"stream"`
	Epoch  segment.Epoch `json:"epoch"`
	Seq    segment.Seq   `json:"seq"`
	Time   time.Time     `json:"ts"`
	rowformat.Attributes
	Txn     string  `json:"txn,omitempty"`
	TxnB64  []byte  `json:"txn_base64,omitempty"` // when it is not UTF-8
	Payload *string `json:"payload,omitempty"`
	Base64  []byte  `json:"payload_base64,omitempty"` // when the payload is not UTF-8
	Token   string  `json:"token,omitempty"`          // of pulled, followed and mirrored rows
}

// LineOf turns a row into its line.
func LineOf(stream string, row *coldload.Row) Line {
	l := Line{
		Stream: stream, Epoch: row.Epoch, Seq: row.Seq,
		Time: time.Unix(0, row.Row.Time).UTC(),
	}
	var txn []byte
	if l.Attributes, txn = rowformat.AttributesOf(row.Row); utf8.Valid(txn) {
		l.Txn = string(txn)
	} else {
		l.TxnB64 = txn
	}
	if utf8.Valid(row.Payload) {
		p := string(row.Payload)
		l.Payload = &p
	} else {
		l.Base64 = row.Payload
	}
	return l
}

// read streams NDJSON, or follows. An error after the first row ends the body with a line
// {"error": problem}, and breaks the response off.
func (s *server) read(w http.ResponseWriter, r *http.Request) {
	stream, session := r.PathValue("stream"), s.session(w, r)
	b, err := asksOf(r, session.Epoch())
	if err == nil {
		s.decodeFields(r, session, b.filter)
		err = cmp.Or(b.parseOffset(r), b.parseSearch(r))
	}
	if err == nil {
		err = s.startAtOffset(w, r, session, &b)
	}
	if b.follow && b.Token == nil {
		b.Resumed = false // it may be the start that this server announced, before a takeover lost rows
	}
	if err == nil {
		err = checkStreamEpoch(w, r, session, b.Range)
	}
	if err != nil {
		s.fail(w, r, err)
		return
	}
	noteAssumedUTC(w, b.assumedUTC)
	if b.follow {
		s.follow(w, r, &b, func(out feed.Sink) error { return session.Follow(r.Context(), stream, b.Range, out) })
		return
	}
	s.reading(func(w http.ResponseWriter, r *http.Request) {
		origin, rows, err := s.readWithin(r.Context(), session, stream, &b)
		if err != nil {
			s.fail(w, r, err)
			return
		}
		setOrigin(w, origin)
		markOpenTransaction(w, session) // a tail knows already, and its client may not read to the end
		if b.search != nil {
			s.sendMatches(w, r, session, b.search, rows)
			return
		}
		s.sendRows(w, r, session, &b, rows)
	}).ServeHTTP(w, r)
}

// stream writes lines until there are no more, or one is an error.
func (s *server) stream(w http.ResponseWriter, r *http.Request, session *broker.Session, rows iter.Seq2[broker.Row, error], tokens bool) {
	s.streamWithin(w, r, session, &bounds{tokens: tokens}, rows)
}

// streamWithin is stream for a read that may have a filter.
func (s *server) streamWithin(w http.ResponseWriter, r *http.Request, session *broker.Session, b *bounds, rows iter.Seq2[broker.Row, error]) {
	if err := mustAccept(r.Header, ndjsonType, jsonType); err != nil {
		s.fail(w, r, err)
		return
	}
	out, decoder := newRowWriter(w, r), s.decoderFor(w, r, session)
	defer out.borrowBuffer()()
	w.Header().Set("Content-Type", ndjsonType)
	out.sendProgress(b)
	var lines lineEncoder
	for row, err := range rows {
		if cause := context.Cause(r.Context()); err != nil && errors.Is(cause, access.ErrRevoked) {
			err = cause // whatever a read that is cut calls it
		}
		if err != nil && lines.count == 0 && !out.bulk {
			s.fail(w, r, err)
			return
		}
		if err != nil {
			p := s.problemFor(err)
			p.RequestID = requestID(w)
			s.log(w, r, p, err)
			out.buf = append(append(out.buf, errorLine(p)...), '\n')
			_ = out.write() // the client may be gone
			breakOff(w, r)
			return
		}
		token := ""
		if mirrored := row.ShardRow.Term != 0; mirrored || b.tokens && row.Term != 0 {
			token = row.Token().String()
		}
		s.Broker.Expose(r.Context(), row.Stream, &row.Row)
		out.buf = decoder.ofRow(&row.Row).addTo(lines.append(out.buf, &row.ShardRow, token))
		if out.full() != nil {
			return // the client is gone
		}
	}
	end := endMarker{End: true, Open: markOpenTransaction(w, session), NoSeverity: b.filter.NoSeverity(), Uncertain: b.filter.Uncertain()}
	hasTrailer := markOmissions(w, b.filter) || end.Open
	if hasTrailer && out.marked {
		out.buf, out.marked = appendJSONLine(out.buf, end), false // instead of endLine
	}
	out.finish(r, hasTrailer)
}
