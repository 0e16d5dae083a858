package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const (
	// maxAppends keeps a request well within the segment.MaxProducers that a shard remembers, so
	// that all of it can be retried.
	maxAppends = 1000
	// appendOverhead is the memory for an append's goroutine and result.
	appendOverhead = 16 << 10
)

// streamAppend is one stream's part of the request.
type streamAppend struct {
	stream   string
	producer localtier.Producer
	ifLast   string
	rows     []segment.Row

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
	results, err := s.runAppends(w, r)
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
	reply(w, status, appendResults{Shards: max(s.Shards, 1), Results: results})
}

func (s *server) runAppends(w http.ResponseWriter, r *http.Request) ([]appendResult, error) {
	envelopes, err := hasEnvelopes(r.Header)
	if err != nil {
		return nil, err
	}
	common, err := appendOptionsOf(r)
	if err != nil {
		return nil, err
	}
	body, held, done, err := s.body(r)
	if err != nil {
		return nil, err
	}
	defer done()
	lines, err := countRows(body)
	if err != nil {
		return nil, err
	}
	if err := held.grow(held.held + int64(lines)*rowBytes + int64(2*len(body)+min(lines/2, maxAppends)*appendOverhead)); err != nil {
		return nil, err
	}
	appends, err := parseAppends(body, envelopes, common.key != "")
	if err != nil {
		return nil, err
	}
	for i := range appends {
		noteAssumedUTC(w, appends[i].assumedUTC)
	}
	if s.Writer == nil {
		return nil, s.taker(r.Context(), appends[0].stream)
	}
	if s.forwards(r.Header) {
		return s.appendEverywhere(r.Context(), common, appends), nil
	}
	return s.appendEach(r.Context(), common, appends), nil
}

// appendEach runs the appends concurrently, so that they share fsyncs and slots.
func (s *server) appendEach(ctx context.Context, common appending, appends []streamAppend) []appendResult {
	results := make([]appendResult, len(appends))
	refusals := map[segment.Shard]*problem{}
	var running sync.WaitGroup
	for i, one := range appends {
		shard := segment.ShardOf(one.stream, max(s.Shards, 1))
		if _, known := refusals[shard]; !known {
			refusals[shard] = s.refuseShard(ctx, shard, one.stream)
		}
		if results[i].Error = refusals[shard]; results[i].Error != nil {
			continue
		}
		running.Go(func() { results[i] = s.appendOne(ctx, common, one) })
	}
	running.Wait()
	return results
}

// growStack gives a new goroutine the stack that an append needs. Growing it step by step in
// the middle of the call costs almost as much as the append.
//
//go:noinline
func growStack(i int) byte {
	var frame [appendOverhead * 3 / 4]byte
	return frame[i]
}

func (s *server) appendOne(ctx context.Context, a appending, one streamAppend) appendResult {
	growStack(0)
	a.stream, a.producer, a.ifLast = one.stream, one.producer, one.ifLast
	res, err := s.appendRouted(ctx, a, one.rows)
	if err != nil {
		p := problemOf(err)
		return appendResult{Error: &p}
	}
	return appendResult{Appended: appendedOf(one.stream, res, len(one.rows))}
}

// refuseShard returns the error for all appends to a stream's shard, or nil if it is served here.
func (s *server) refuseShard(ctx context.Context, shard segment.Shard, stream string) *problem {
	err := s.acrossHandover(ctx, func() error {
		if s.Tail.owner(segment.Chain{Epoch: s.Epoch, Shard: shard}) != nil {
			return nil
		}
		return cmp.Or[error](s.servedElsewhere(ctx, stream), &localtier.NotOwnerError{Shard: shard, Nobody: true})
	})
	if err == nil {
		return nil
	}
	var notOwner *localtier.NotOwnerError
	if errors.As(err, &notOwner) {
		notOwner.Stream = ""
	}
	p := problemOf(err)
	return &p
}

// parseAppends splits a body into appends. Their rows refer to the body, and may change it.
func parseAppends(body []byte, ndjson, keyed bool) ([]streamAppend, error) {
	var appends []streamAppend
	streams, producers := map[string]bool{}, map[string]bool{}
	for line := 1; len(body) > 0; {
		if len(appends) == maxAppends {
			return nil, fmt.Errorf("%w: a request holds at most %d streams; send several requests", errTooManyRows, maxAppends)
		}
		a, rest, err := cutAppend(body, line, ndjson)
		switch {
		case err != nil:
		case streams[a.stream] || producers[a.producer.ID]:
			err = fmt.Errorf("%w: its stream or producer appears twice in the request; merge the appends or send them separately", errBadRequest)
		case keyed && a.producer.ID != "":
			err = fmt.Errorf("%w: give %s or producer, not both", errBadRequest, idempotencyHeader)
		}
		if err != nil {
			return nil, fmt.Errorf("the append with its header on line %d: %w", line, err)
		}
		streams[a.stream], producers[a.producer.ID] = true, a.producer.ID != ""
		appends, body, line = append(appends, a), rest, line+1+len(a.rows)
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
			return a, nil, fmt.Errorf("%w: the body ends after %d of its %d rows; correct \"rows\"", errBadRequest, n, h.Rows)
		}
		_, rest, _ = bytes.Cut(rest, []byte{'\n'})
	}
	if a.stream = h.Stream; h.Sequence != nil {
		a.producer = localtier.Producer{ID: h.Producer, Sequence: *h.Sequence}
	}
	if h.IfLast != nil {
		a.ifLast = *h.IfLast
	}
	a.rows, a.assumedUTC, err = parseRows(ndjson, body, headerLine+1, h.Rows)
	return a, rest, err
}
