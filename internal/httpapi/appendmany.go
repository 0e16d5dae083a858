package httpapi

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const maxAppends = broker.MaxAppends

// uniqueHeader sets broker.Append.Unique. It is a header so that an older server ignores it.
const uniqueHeader = "Strandline-Unique-Sequences"

var errTooManyStreams = fmt.Errorf("%w: a request holds at most %d streams; send several requests", errTooManyRows, maxAppends)

// parsedAppends is the body of a request.
type parsedAppends struct {
	appends    []broker.Append
	assumedUTC bool // a row's time had no zone
	report     eventReport
	spareRows  []segment.Row  // lets appends of one row each share an allocation
	memory     *appendsMemory // may be nil
}

// appendsMemory is what parsing needs for each append. Requests reuse it.
type appendsMemory struct {
	appends            []broker.Append
	rows               []segment.Row
	streams, producers map[string]bool
}

var appendsMemories = sync.Pool{New: func() any { return &appendsMemory{streams: map[string]bool{}, producers: map[string]bool{}} }}

func newAppendsMemory(appends int) *appendsMemory {
	m := appendsMemories.Get().(*appendsMemory)
	m.appends, m.rows = slices.Grow(m.appends, appends)[:appends], slices.Grow(m.rows, appends)[:appends]
	return m
}

// release must follow the last use of the appends.
func (m *appendsMemory) release() {
	if m == nil {
		return
	}
	clear(m.appends)
	clear(m.rows)
	clear(m.streams)
	clear(m.producers)
	m.appends, m.rows = m.appends[:0], m.rows[:0]
	appendsMemories.Put(m)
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
	q := r.URL.Query()
	parsed, results, err := s.runAppends(w, r, q, session)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	defer parsed.memory.release()
	problems := s.problemsOf(w, r, results)
	status := http.StatusMultiStatus
	switch {
	case problems == nil && acceptsPositions(r.Header) && !q.Has("key_field"):
		sendDocument(w, http.StatusOK, segment.PositionsType, encodePositions(session.Shards(), parsed.appends, results))
		return
	case problems == nil:
		status = http.StatusOK
	case q.Has("key_field"):
		failEvents(w, parsed.appends, problems)
		return
	case !slices.Contains(problems, nil) && !readsEachResult(r.Header):
		failAll(w, session.Shards(), parsed.appends, problems)
		return
	}
	body, err := encodeResults(session.Shards(), parsed.appends, results, problems)
	if err == nil {
		body, err = parsed.report.addTo(body)
	}
	if err != nil {
		s.fail(w, r, err)
		return
	}
	sendJSON(w, status, body)
}

// problemsOf returns nil if all appends succeeded, and otherwise one element for each. It sets
// Retry-After for those that are worth a retry.
func (s *server) problemsOf(w http.ResponseWriter, r *http.Request, results []broker.AppendResult) (problems []*problem) {
	logged := map[string]bool{}
	var wait time.Duration
	for i := range results {
		if results[i].Err == nil {
			continue
		}
		if problems == nil {
			problems = make([]*problem, len(results))
		}
		p := new(s.problemFor(results[i].Err))
		problems[i], p.RequestID = p, requestID(w)
		s.offerForwarding(w, p)
		if isTemporary(p.Status) {
			wait = max(wait, retryAfter(results[i].Err))
		}
		if !logged[p.Code] {
			logged[p.Code] = true
			s.log(w, r, *p, errors.New(p.Detail))
		}
	}
	if wait > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(int(wait/time.Second)))
	}
	return problems
}

func isTemporary(status int) bool {
	return status == http.StatusServiceUnavailable || status == http.StatusInsufficientStorage || status == http.StatusTooManyRequests
}

// encodeResults returns the JSON line of an appendResults. Only errors need reflection.
func encodeResults(shards uint32, appends []broker.Append, results []broker.AppendResult, problems []*problem) ([]byte, error) {
	const usualBytes = 160 // of a result without its stream
	size := usualBytes
	for i := range appends {
		size += usualBytes + len(appends[i].Stream)
	}
	b := fmt.Appendf(make([]byte, 0, size), `{"shards":%d,"results":[`, shards)
	for i := range results {
		if i > 0 {
			b = append(b, ',')
		}
		if results[i].Err == nil {
			b = appendAppended(b, appends[i].Stream, &results[i].Result, len(appends[i].Rows))
			b = b[:len(b)-1] // the newline
			continue
		}
		failed, err := json.Marshal(appendResult{Error: problems[i]})
		if err != nil {
			return nil, err
		}
		b = append(b, failed...)
	}
	return append(b, "]}\n"...), nil
}

// acceptsPositions requires the type by name, so that a client that accepts anything gets JSON.
func acceptsPositions(h http.Header) bool {
	first, _, _ := strings.Cut(headerValue(h, "Accept"), ",")
	return first == segment.PositionsType
}

// encodePositions is encodeResults in a tenth of the bytes, for appends that have all succeeded.
func encodePositions(shards uint32, appends []broker.Append, results []broker.AppendResult) []byte {
	const usualBytes = 10
	b := segment.BeginPositions(make([]byte, 0, usualBytes*(len(results)+1)), shards)
	for i := range results {
		res := &results[i]
		b = segment.AppendPosition(b, &segment.Position{
			Chain: segment.Chain{Epoch: res.Epoch, Shard: res.Shard}, Term: res.Term, First: res.First, Rows: len(appends[i].Rows),
			Repeated: res.Repeated, Pending: res.Pending && !res.Repeated,
		})
	}
	return base64.StdEncoding.AppendEncode(nil, b)
}

// runAppends releases the body, so the payloads of the returned appends must not be read.
func (s *server) runAppends(w http.ResponseWriter, r *http.Request, q url.Values, session *broker.Session) (parsedAppends, []broker.AppendResult, error) {
	common, err := appendOptionsOf(r, q)
	if err != nil {
		return parsedAppends{}, nil, err
	}
	parse, err := parserOf(r, q, session, common.Key != "")
	if err != nil {
		return parsedAppends{}, nil, err
	}
	body, held, done, err := s.body(r)
	if err != nil {
		return parsedAppends{}, nil, err
	}
	defer done()
	parsed, err := parse(body, held)
	if err != nil {
		return parsedAppends{}, nil, err
	}
	events, unique := q.Has("key_field"), headerValue(r.Header, uniqueHeader) == "true"
	for i := range parsed.appends {
		a := &parsed.appends[i]
		if events { // a forbidden name stores nothing, like an invalid one
			if err := session.AuthorizeStream(ScopeAppend, a.Stream); err != nil {
				return parsedAppends{}, nil, fmt.Errorf("stream %q: %w", a.Stream, err)
			}
		}
		a.Ack, a.Key, a.Request, a.ConfirmLater = common.Ack, common.Key, common.Request, common.ConfirmLater
		a.Unique = unique
	}
	noteAssumedUTC(w, parsed.assumedUTC)
	results, err := session.AppendWide(r.Context(), parsed.appends)
	return parsed, results, err
}

// parserOf selects the form of the body. keyed means that the request has an idempotency key.
func parserOf(r *http.Request, q url.Values, session *broker.Session, keyed bool) (bodyParser, error) {
	if q.Has("key_field") {
		return eventParser(r, q, session)
	}
	if slices.ContainsFunc([]string{"format", "time_field", "txn", "default_stream", "strict"}, q.Has) {
		return nil, fmt.Errorf("%w: on this route, format, time_field, txn, default_stream and strict need key_field", broker.ErrInvalid)
	}
	envelopes, err := hasEnvelopes(r.Header)
	return func(body []byte, held *room) (parsedAppends, error) {
		if !envelopes {
			if err := refuseNUL(r.Header, body, "send Content-Type: "+bytesType+" to store each line as it is"); err != nil {
				return parsedAppends{}, err
			}
		}
		lines, err := countRows(body)
		if err != nil {
			return parsedAppends{}, err
		}
		most := min(lines/2, maxAppends)
		if err := held.grow(held.held + int64(lines)*rowBytes + int64(2*len(body)+most*broker.AppendOverhead)); err != nil {
			return parsedAppends{}, err
		}
		return parseAppends(body, most, envelopes, keyed)
	}, err
}

// parseAppends splits a body into appends. Their rows refer to the body, and may change it.
// expected is the number of appends to allocate for.
func parseAppends(body []byte, expected int, ndjson, keyed bool) (parsedAppends, error) {
	m := newAppendsMemory(expected)
	p, streams, producers := parsedAppends{appends: m.appends[:0:expected], spareRows: m.rows, memory: m}, m.streams, m.producers
	for line := 1; len(body) > 0; {
		if len(p.appends) == maxAppends {
			return parsedAppends{}, errTooManyStreams
		}
		a, rest, err := p.cutAppend(body, line, ndjson)
		switch {
		case err != nil:
		case streams[a.Stream] || producers[a.Producer.ID]:
			err = fmt.Errorf("%w: its stream or producer appears twice in the request; merge the appends or send them separately", broker.ErrInvalid)
		case keyed && a.Producer.ID != "":
			err = fmt.Errorf("%w: give %s or producer, not both", broker.ErrInvalid, idempotencyHeader)
		}
		if err != nil {
			return parsedAppends{}, fmt.Errorf("the append with its header on line %d: %w", line, err)
		}
		streams[a.Stream], producers[a.Producer.ID] = true, a.Producer.ID != ""
		p.appends, body, line = append(p.appends, a), rest, line+1+len(a.Rows)
	}
	return p, nil
}

// cutAppend parses the first header line and its rows.
func (p *parsedAppends) cutAppend(body []byte, headerLine int, ndjson bool) (a broker.Append, rest []byte, err error) {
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
	a.Rows = p.newRows(h.Rows)
	assumedUTC, err := parseRows(a.Rows, ndjson, body, headerLine+1)
	p.assumedUTC = p.assumedUTC || assumedUTC
	return a, rest, err
}

func (p *parsedAppends) newRows(n int) (rows []segment.Row) {
	if n > len(p.spareRows) {
		return make([]segment.Row, n)
	}
	rows, p.spareRows = p.spareRows[:n:n], p.spareRows[n:]
	return rows
}
