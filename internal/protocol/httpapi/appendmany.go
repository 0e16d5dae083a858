package httpapi

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/localtier"
)

// maxAppends keeps a request well within the segment.MaxProducers that a shard remembers, so
// that all of it can be retried.
const maxAppends = 1000

var errTooManyStreams = fmt.Errorf("%w: a request holds at most %d streams; send several requests", errTooManyRows, maxAppends)

// streamAppend is one stream's part of the request.
type streamAppend struct {
	broker.Append
	assumedUTC bool // a row's time had no zone
}

// appendResult holds either the rows' position or an error.
type appendResult struct {
	*Appended
	Error *problem `json:"error,omitempty"`
}

type appendResults struct {
	Shards  uint32         `json:"shards"`
	Results []appendResult `json:"results"`
}

// appendMany runs independent appends to many streams. A malformed body appends nothing.
// Otherwise each append has its own result, and the status is 200 only if all succeeded.
func (s *server) appendMany(w http.ResponseWriter, r *http.Request) {
	session := s.session(w, r)
	results, err := s.runAppends(w, r, session)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	status := http.StatusOK
	logged := map[string]bool{}
	for _, res := range results {
		if p := res.Error; p != nil {
			status, p.RequestID = http.StatusMultiStatus, requestID(w)
			s.offerForwarding(w, p)
			if !logged[p.Code] {
				logged[p.Code] = true
				s.log(w, r, *p, errors.New(p.Detail))
			}
		}
	}
	if status != http.StatusOK && r.URL.Query().Has("key_field") {
		failEvents(w, results)
		return
	}
	reply(w, status, appendResults{Shards: session.Shards(), Results: results})
}

func (s *server) runAppends(w http.ResponseWriter, r *http.Request, session *broker.Session) ([]appendResult, error) {
	q := r.URL.Query()
	common, err := appendOptionsOf(r, q)
	if err != nil {
		return nil, err
	}
	parse, err := parserOf(r, q, common.Key != "")
	if err != nil {
		return nil, err
	}
	body, held, done, err := s.body(r)
	if err != nil {
		return nil, err
	}
	defer done()
	parsed, err := parse(body, held)
	if err != nil {
		return nil, err
	}
	appends := make([]broker.Append, len(parsed))
	for i := range parsed {
		if q.Has("key_field") { // a forbidden name stores nothing, like an invalid one
			if err := session.AuthorizeStream(ScopeAppend, parsed[i].Stream); err != nil {
				return nil, fmt.Errorf("stream %q: %w", parsed[i].Stream, err)
			}
		}
		noteAssumedUTC(w, parsed[i].assumedUTC)
		appends[i] = parsed[i].Append
		appends[i].Ack, appends[i].Key = common.Ack, common.Key
	}
	outcomes, err := session.AppendMany(r.Context(), appends)
	results := make([]appendResult, len(outcomes))
	for i, res := range outcomes {
		if res.Err != nil {
			results[i].Error = new(s.problemFor(res.Err))
			if q.Has("key_field") { // the sender has no list of streams
				results[i].Error.Stream = appends[i].Stream
			}
		} else {
			results[i].Appended = appendedOf(appends[i].Stream, res.Result, len(appends[i].Rows))
		}
	}
	return results, err
}

// parserOf selects the form of the body. keyed means that the request has an idempotency key.
func parserOf(r *http.Request, q url.Values, keyed bool) (bodyParser, error) {
	if q.Has("key_field") {
		return eventParser(r, q)
	}
	if q.Has("format") || q.Has("time_field") || q.Has("txn") {
		return nil, fmt.Errorf("%w: on this route, format, time_field and txn need key_field", broker.ErrInvalid)
	}
	envelopes, err := hasEnvelopes(r.Header)
	return func(body []byte, held *room) ([]streamAppend, error) {
		lines, err := countRows(body)
		if err != nil {
			return nil, err
		}
		if err := held.grow(held.held + int64(lines)*rowBytes + int64(2*len(body)+min(lines/2, maxAppends)*broker.AppendOverhead)); err != nil {
			return nil, err
		}
		return parseAppends(body, envelopes, keyed)
	}, err
}

// parseAppends splits a body into appends. Their rows refer to the body, and may change it.
func parseAppends(body []byte, ndjson, keyed bool) ([]streamAppend, error) {
	var appends []streamAppend
	streams, producers := map[string]bool{}, map[string]bool{}
	for line := 1; len(body) > 0; {
		if len(appends) == maxAppends {
			return nil, errTooManyStreams
		}
		a, rest, err := cutAppend(body, line, ndjson)
		switch {
		case err != nil:
		case streams[a.Stream] || producers[a.Producer.ID]:
			err = fmt.Errorf("%w: its stream or producer appears twice in the request; merge the appends or send them separately", broker.ErrInvalid)
		case keyed && a.Producer.ID != "":
			err = fmt.Errorf("%w: give %s or producer, not both", broker.ErrInvalid, idempotencyHeader)
		}
		if err != nil {
			return nil, fmt.Errorf("the append with its header on line %d: %w", line, err)
		}
		streams[a.Stream], producers[a.Producer.ID] = true, a.Producer.ID != ""
		appends, body, line = append(appends, a), rest, line+1+len(a.Rows)
	}
	return appends, nil
}

// cutAppend parses the first header line and its rows.
func cutAppend(body []byte, headerLine int, ndjson bool) (a streamAppend, rest []byte, err error) {
	line, body, _ := bytes.Cut(body, []byte{'\n'})
	h, err := parseAppendHeader(line)
	if err != nil {
		return a, nil, err
	}
	rest = body
	for n := range h.Rows {
		if len(rest) == 0 {
			return a, nil, fmt.Errorf("%w: the body ends after %d of its %s; correct \"rows\"", broker.ErrInvalid, n, printable.Count(h.Rows, "row"))
		}
		_, rest, _ = bytes.Cut(rest, []byte{'\n'})
	}
	if a.Stream = h.Stream; h.Sequence != nil {
		a.Producer = localtier.Producer{ID: h.Producer, Sequence: *h.Sequence}
	}
	if h.IfLast != nil {
		a.IfLast = *h.IfLast
	}
	a.Rows, a.assumedUTC, err = parseRows(ndjson, body, headerLine+1, h.Rows)
	return a, rest, err
}
