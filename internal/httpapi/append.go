package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Appended is the answer to an append.
type Appended struct {
	Stream string        `json:"stream"`
	Epoch  segment.Epoch `json:"epoch"`
	Shard  segment.Shard `json:"shard"`
	Term   segment.Term  `json:"term"`
	First  segment.Seq   `json:"first"`
	Last   segment.Seq   `json:"last"`
	Rows   int           `json:"rows"`
	// The positions with the term whose history they belong to: give one to a read's
	// from or after, and it says if the history went on without it.
	FirstToken string `json:"first_token"`
	LastToken  string `json:"last_token"`
}

// appending is what an append's request says beside its rows.
type appending struct {
	header      http.Header       // the request's, for forwarding
	query       url.Values        // the request's, parsed once
	transport   http.RoundTripper // nil: that of the Peers
	peerTimeout time.Duration     // 0: unaryTime

	stream   string
	ack      localtier.Ack
	producer localtier.Producer
	key      string // Idempotency-Key; empty: none
	ifLast   string
}

func appendingOf(r *http.Request) (a appending, err error) {
	stream := r.PathValue("stream")
	if err := segment.CheckStream(stream); err != nil {
		return a, err
	}
	a, err = appendOptionsOf(r)
	a.stream = stream
	return a, err
}

// appendOptionsOf reads everything but the stream.
func appendOptionsOf(r *http.Request) (a appending, err error) {
	q := r.URL.Query()
	a.header, a.query = r.Header, q
	a.ack = localtier.Ack(q.Get("ack"))
	if a.ack != localtier.AckDefault && a.ack != localtier.AckLocal && a.ack != localtier.AckShared {
		return a, fmt.Errorf("%w: ack=%s: use local or shared", errBadRequest, a.ack)
	}
	if a.producer, err = producerOf(q); err != nil {
		return a, err
	}
	if a.ifLast, err = conditionOf(r, q); err != nil {
		return a, err
	}
	a.key, err = idempotencyKey(r.Header)
	if err == nil && a.key != "" && a.producer != (localtier.Producer{}) {
		err = fmt.Errorf("%w: use %s or producer=, not both", errBadRequest, idempotencyHeader)
	}
	return a, err
}

// append takes one body as one append call: all of its rows get consecutive seqs
// and are durable when the answer comes, or none is acknowledged. Of one that is larger than a
// frame and refused, the first rows may be durable: the problem says how many.
func (s *server) append(w http.ResponseWriter, r *http.Request) {
	if s.Writer == nil {
		s.fail(w, r, s.taker(r.Context(), r.PathValue("stream")))
		return
	}
	res, rows, err := s.appended(w, r)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	reply(w, http.StatusOK, appendedOf(r.PathValue("stream"), res, rows))
}

func appendedOf(stream string, res localtier.Result, rows int) *Appended {
	return &Appended{
		Stream: stream, Epoch: res.Epoch, Shard: res.Shard, Term: res.Term,
		First: res.First, Last: res.Last, Rows: rows,
		FirstToken: res.Token(res.First).String(), LastToken: res.Token(res.Last).String(),
	}
}

func (s *server) appended(w http.ResponseWriter, r *http.Request) (res localtier.Result, n int, err error) {
	a, err := appendingOf(r)
	if err != nil {
		return res, 0, err
	}
	decoder, err := decoderOf(r, a.query)
	if err != nil {
		return res, 0, err
	}
	body, held, done, err := s.body(r)
	if err != nil {
		return res, 0, err
	}
	// The writer keeps none of the rows' bytes after its return.
	defer done()
	rows, err := rowsOf(&decoder, body, held)
	noteAssumedUTC(w, decoder.AssumedUTC)
	if err != nil {
		return res, 0, err
	}
	res, err = s.appendRouted(r.Context(), a, rows)
	return res, len(rows), err
}

// appendRows leaves missing times to the writer, which needs to see them to verify a retry.
func (s *server) appendRows(ctx context.Context, a appending, rows []segment.Row) (localtier.Result, error) {
	o := localtier.AppendOptions{Ack: a.ack, Producer: a.producer, Keyed: a.key != "", ExactTimes: true, IfLast: a.ifLast}
	if o.Keyed {
		o.Producer = producerOfKey(a.stream, a.key, rows)
	}
	res, err := s.Writer.AppendWith(ctx, a.stream, rows, o)
	if o.Keyed {
		err = keyReused(err)
	}
	if o.Producer.ID == "" && errors.Is(err, localtier.ErrCondition) {
		// Equal rows do not identify a retry: two callers may send the same bytes to take a lock.
		err = fmt.Errorf("%w; if this was a retry, an earlier attempt may have succeeded: to retry safely, send the same %s with every attempt", err, idempotencyHeader)
	}
	return res, err
}

// producerOf reads ?producer=ID&sequence=N: a retry with the same number is answered
// with what the first attempt got.
func producerOf(q url.Values) (p localtier.Producer, err error) {
	if !q.Has("producer") && !q.Has("sequence") {
		return p, nil
	}
	p.ID = q.Get("producer")
	if err := segment.CheckProducer(p.ID); err != nil {
		return p, fmt.Errorf("producer: %w", err)
	}
	text := q.Get("sequence")
	if p.Sequence, err = strconv.ParseUint(text, 10, 64); err != nil || text[0] == '+' {
		return p, fmt.Errorf("%w: sequence=%q: must be a number that the producer increases by one for each append", errBadRequest, text)
	}
	return p, nil
}
