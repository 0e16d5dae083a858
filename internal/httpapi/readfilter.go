package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/segment"
)

// noSeverityHeader reports that severity= has omitted rows that have none.
const noSeverityHeader = "Strandline-No-Severity"

// progressEvery is how often a filtered read sends what it has, which keeps proxies from timing out.
const progressEvery = time.Second

// parseFilter reads contains= and severity=.
func (b *bounds) parseFilter(q url.Values) (err error) {
	if q.Has("severity") && q.Get("severity") == "" {
		return fmt.Errorf("%w: severity is empty; name a level such as warn, or remove it", broker.ErrInvalid)
	}
	b.filter, err = rowformat.NewFilter(q.Get("contains"), q.Get("severity"))
	emptyText := q.Has("contains") && q.Get("contains") == ""
	if emptyText || errors.Is(err, rowformat.ErrFilterText) {
		return fmt.Errorf("%w: contains: %w", broker.ErrInvalid, rowformat.ErrFilterText)
	}
	if err != nil {
		return fmt.Errorf("%w: severity: %w", broker.ErrInvalid, err)
	}
	if b.filter != nil {
		b.Filter = &broker.Filter{NewMatch: b.filter.NewMatch}
	}
	return nil
}

// isFilteredRead reports whether any server should serve a read itself, and ask the owner only for its
// local rows. A forwarded one could be silent for so long that the owner would be taken for dead.
func isFilteredRead(r *http.Request) bool {
	if r.Method != http.MethodGet {
		return false
	}
	q := r.URL.Query()
	paged, _ := boolParam(q, "paged") // the route rejects a bad value
	needsOwner := paged || q.Has("offset") || q.Has("from_offset")
	return (q.Has("contains") || q.Has("severity")) && !needsOwner
}

// markNoSeverity sets a trailer too, because the headers of a long response are already sent.
func markNoSeverity(w http.ResponseWriter, filter *rowformat.Filter) (marked bool) {
	if marked = filter.NoSeverity(); marked {
		w.Header().Set(noSeverityHeader, "true")
		w.Header().Set(http.TrailerPrefix+noSeverityHeader, "true")
	}
	return marked
}

// positionOf spells a row's position as after= takes it.
func positionOf(row segment.Token) string {
	if row.Term == 0 {
		return row.Pos().String()
	}
	return row.String()
}

func appendJSONLine[T followedTo | endMarker](buf []byte, line T) []byte {
	text, _ := json.Marshal(line) // strings, numbers and booleans only
	return append(append(buf, text...), '\n')
}

// sendProgress makes a filtered read send its matches while it looks for more. An idle response of
// envelopes gets a heartbeat, or the position to resume at if it has one and the client asked for markers.
func (o *rowWriter) sendProgress(b *bounds) {
	if b.Filter == nil {
		return
	}
	sent := time.Now()
	b.Filter.Passed = func(last segment.Token) {
		if time.Since(sent) < progressEvery {
			return
		}
		sent = time.Now()
		switch {
		case b.format != rowformat.Envelope:
		case o.marked && !b.byPrefix:
			o.buf = appendJSONLine(o.buf, followedTo{positionOf(last), b.filter.NoSeverity()})
		default:
			o.buf = append(o.buf, '\n')
		}
		if len(o.buf) == 0 {
			return
		}
		o.bulk = true
		if o.write() == nil { // if the client is gone, the request's context ends the read
			_ = o.control.Flush()
		}
	}
}
