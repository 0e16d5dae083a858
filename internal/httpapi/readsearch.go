package httpapi

import (
	"cmp"
	"fmt"
	"iter"
	"net/http"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/segment"
)

const (
	// One request searches for searchTime, or until it has returned searchBytes. The caller
	// continues with another, so it sees progress, and no search outlives its caller.
	searchTime  = 2 * time.Second
	searchBytes = 1 << 20
)

// search is a filtered read in pages.
type search struct {
	filter *rowformat.Filter
	match  func(row *segment.Row, partition bool) bool
	limit  int // of matches; 0 is none

	began          time.Time
	matches, bytes int
	last           broker.Row // only its position is valid
	progress       searchProgress
}

type searchProgress struct {
	Rows int  `json:"rows"`
	More bool `json:"more"`
	// These describe the last row that was searched.
	Last   string `json:"last,omitempty"`
	After  string `json:"after,omitempty"`
	Offset int64  `json:"offset,omitempty"`
	// Undecoded counts the rows that did not match, but might have if they could be decoded.
	Undecoded int    `json:"undecoded,omitempty"`
	Reason    string `json:"reason,omitempty"`
}

// parseSearch moves the filter and the limit from the read to the search, if there is one.
func (b *bounds) parseSearch(r *http.Request) error {
	paged, err := boolParam(r.URL.Query(), "paged")
	switch {
	case err != nil:
		return err
	case !paged:
		return nil
	case b.filter == nil:
		return fmt.Errorf("%w: paged needs contains, severity or where", broker.ErrInvalid)
	case b.follow || b.format != rowformat.Envelope || r.Method == http.MethodHead:
		return fmt.Errorf("%w: a paged search cannot be combined with follow, HEAD, or a format other than envelope; remove paged", broker.ErrInvalid)
	}
	b.search = &search{filter: b.filter, match: b.filter.NewMatch(), limit: b.Limit}
	b.Filter, b.Limit = nil, 0
	return mustAccept(r.Header, ndjsonType, jsonType)
}

// sendMatches leaves an error after the first row to the next request, so that the progress is always reported.
func (s *server) sendMatches(w http.ResponseWriter, r *http.Request, session *broker.Session, q *search, rows iter.Seq2[broker.Row, error]) {
	out, decoder := newRowWriter(w, r), s.decoderFor(w, r, session)
	defer out.borrowBuffer()()
	w.Header().Set("Content-Type", ndjsonType)
	for row, err := range rows {
		if err = cmp.Or(err, r.Context().Err()); err != nil && q.progress.Rows == 0 {
			s.fail(w, r, err)
			return
		}
		if q.progress.More = err != nil || q.full(); q.progress.More {
			break
		}
		s.Broker.Expose(r.Context(), row.Stream, &row.Row)
		out.buf = q.appendIfMatches(out.buf, &row, decoder.ofRow(&row.Row))
		if out.full() != nil {
			return // the client is gone
		}
	}
	out.buf = appendJSONLine(out.buf, q.endMarker(markOpenTransaction(w, session)))
	_ = out.write() // the client may be gone
}

// full starts the clock at the first row, so that every request advances.
func (q *search) full() bool {
	if q.progress.Rows == 0 {
		q.began = time.Now()
		return false
	}
	enough := q.limit > 0 && q.matches >= q.limit
	return enough || q.bytes >= searchBytes || time.Since(q.began) >= searchTime
}

func (q *search) appendIfMatches(buf []byte, row *broker.Row, decoded decodedFields) []byte {
	record, _ := topic.FromExplicit(row.Row)
	q.last, q.progress.Offset = *row, max(record.Offset, 0)
	q.progress.Rows++
	found, failure := q.match(&q.last.Row, false), "" // its attributes are explicit
	for _, d := range []*rowformat.Decoded{decoded.Payload, decoded.Key} {
		if d != nil {
			found, failure = found || q.filter.MatchDecoded(&row.Row, d.Text), cmp.Or(failure, d.Error)
		}
	}
	if found {
		before := len(buf)
		buf = decoded.addTo(appendLine(buf, &row.ShardRow, ""))
		q.matches, q.bytes = q.matches+1, q.bytes+len(buf)-before
	} else if failure != "" {
		q.progress.Undecoded++
		q.progress.Reason = cmp.Or(q.progress.Reason, failure)
	}
	return buf
}

func (q *search) endMarker(openTransaction bool) endMarker {
	if token := q.last.Token(); q.progress.Rows > 0 {
		q.progress.Last, q.progress.After = token.Pos().String(), positionOf(token)
	}
	return endMarker{End: true, Open: openTransaction, NoSeverity: q.filter.NoSeverity(), Uncertain: q.filter.Uncertain(), Searched: &q.progress}
}
