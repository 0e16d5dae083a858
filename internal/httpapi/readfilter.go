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
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

const (
	// noSeverityHeader reports that severity= has omitted rows that have none.
	noSeverityHeader = "Strandline-No-Severity"
	// uncertainHeader reports that where= has omitted rows that may match.
	uncertainHeader = "Strandline-Uncertain"
)

// progressEvery is how often a filtered read sends what it has, which keeps proxies from timing out.
const progressEvery = time.Second

// parseFilter reads contains=, severity=, and where= with all= or any=.
func (b *bounds) parseFilter(q url.Values) (err error) {
	if q.Has("severity") && q.Get("severity") == "" {
		return fmt.Errorf("%w: severity is empty; name a level such as warn, or remove it", broker.ErrInvalid)
	}
	if q.Has("contains") && q.Get("contains") == "" {
		return fmt.Errorf("%w: contains: %w", broker.ErrInvalid, rowformat.ErrFilterText)
	}
	o := rowformat.FilterOptions{Contains: q.Get("contains"), Severity: q.Get("severity")}
	if q.Has("where") {
		if o.Where, err = rowformat.ParseWhere(q["where"]); err != nil {
			return fmt.Errorf("%w: where %w", broker.ErrInvalid, err)
		}
	}
	if o.All, err = boolParam(q, "all"); err != nil {
		return err
	}
	if o.Any, err = boolParam(q, "any"); err != nil {
		return err
	}
	b.filter, err = rowformat.NewFilter(o)
	if errors.Is(err, rowformat.ErrCombine) {
		return fmt.Errorf("%w: where has different paths; set all=true if a row must match each, or any=true if one is enough", broker.ErrInvalid)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", broker.ErrInvalid, err)
	}
	if b.filter != nil {
		b.Filter = &broker.Filter{NewMatch: b.filter.NewMatch}
	}
	return nil
}

// decodeFields lets where= look into the records that the schema registry can decode.
func (s *server) decodeFields(r *http.Request, session *broker.Session, filter *rowformat.Filter) {
	if filter.HasFields() {
		filter.SetDecoders(schemaDecoders(r.Context(), seesAllSchemas(session, access.View), topicOfPartition(r.PathValue("stream")), s.NewDecoder))
	}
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
	return (q.Has("contains") || q.Has("severity") || q.Has("where")) && !needsOwner
}

// setOmissions says what a filter has omitted so far although it may be wanted. prefix is empty for headers.
func setOmissions(h http.Header, prefix string, filter *rowformat.Filter) {
	if filter.NoSeverity() {
		h.Set(prefix+noSeverityHeader, "true")
	}
	if filter.Uncertain() {
		h.Set(prefix+uncertainHeader, "true")
	}
}

// markOmissions sets trailers too, because the headers of a long response are already sent.
func markOmissions(w http.ResponseWriter, filter *rowformat.Filter) (marked bool) {
	setOmissions(w.Header(), "", filter)
	setOmissions(w.Header(), http.TrailerPrefix, filter)
	return filter.NoSeverity() || filter.Uncertain()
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
			o.buf = appendJSONLine(o.buf, newFollowedTo(positionOf(last), b.filter))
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
