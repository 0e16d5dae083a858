package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/strandline/strandline/internal/broker"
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
	// Repeated means that an earlier attempt stored the rows, and this one stored nothing.
	Repeated bool `json:"repeated,omitempty"`
	// Pending means that the rows are not acknowledged until they are confirmed.
	Pending bool `json:"pending,omitempty"`
}

// appendOptionsOf reads everything but the stream and the rows.
func appendOptionsOf(r *http.Request, q url.Values) (a broker.Append, err error) {
	a.Ack = localtier.Ack(q.Get("ack"))
	if a.Ack != localtier.AckDefault && a.Ack != localtier.AckLocal && a.Ack != localtier.AckMirrored && a.Ack != localtier.AckShared {
		return a, fmt.Errorf("%w: ack=%s: use local, mirrored or shared", broker.ErrInvalid, a.Ack)
	}
	if a.Producer, err = producerOf(q); err != nil {
		return a, err
	}
	if a.IfLast, err = conditionOf(r, q); err != nil {
		return a, err
	}
	if a.ConfirmLater, err = confirmLater(q); err != nil {
		return a, err
	}
	a.Request = headerValue(r.Header, producersOfHeader)
	a.Key, err = idempotencyKey(r.Header)
	if err == nil && a.Key != "" && a.ConfirmLater {
		return a, fmt.Errorf("%w: confirm=later needs producer= and sequence=, not %s", broker.ErrInvalid, idempotencyHeader)
	}
	if err == nil && a.Key != "" && a.Producer != (localtier.Producer{}) {
		err = fmt.Errorf("%w: use %s or producer=, not both", broker.ErrInvalid, idempotencyHeader)
	}
	return a, err
}

// append takes one body as one append call: all of its rows get consecutive seqs
// and are durable when the answer comes, or none is acknowledged. Of one that is larger than a
// frame and refused, the first rows may be durable: the problem says how many.
func (s *server) append(w http.ResponseWriter, r *http.Request) {
	res, rows, warning, err := s.appended(w, r)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	stream := r.PathValue("stream")
	if warning != "" {
		reply(w, http.StatusOK, struct {
			*Appended
			Warning string `json:"warning"`
		}{appendedOf(stream, res, rows), warning})
		return
	}
	sendJSON(w, http.StatusOK, appendAppended(make([]byte, 0, 160+len(stream)), stream, &res, rows))
}

// appendAppended appends the JSON line of appendedOf without reflection.
func appendAppended(b []byte, stream string, res *localtier.Result, rows int) []byte {
	number := func(prefix string, n uint64) { b = strconv.AppendUint(append(b, prefix...), n, 10) }
	token := func(prefix string, t segment.Token) {
		number(prefix, uint64(t.Epoch))
		number(".t", uint64(t.Term))
		number(".", uint64(t.Seq))
	}
	b = appendText(append(b, `{"stream":`...), []byte(stream))
	number(`,"epoch":`, uint64(res.Epoch))
	number(`,"shard":`, uint64(res.Shard))
	number(`,"term":`, uint64(res.Term))
	number(`,"first":`, uint64(res.First))
	number(`,"last":`, uint64(res.Last))
	number(`,"rows":`, uint64(rows))
	token(`,"first_token":"e`, res.Token(res.First))
	token(`","last_token":"e`, res.Token(res.Last))
	if res.Repeated {
		return append(b, `","repeated":true}`+"\n"...)
	}
	if res.Pending {
		return append(b, `","pending":true}`+"\n"...)
	}
	return append(b, `"}`+"\n"...)
}

func appendedOf(stream string, res localtier.Result, rows int) *Appended {
	return &Appended{
		Stream: stream, Epoch: res.Epoch, Shard: res.Shard, Term: res.Term,
		First: res.First, Last: res.Last, Rows: rows, Repeated: res.Repeated, Pending: res.Pending,
		FirstToken: res.Token(res.First).String(), LastToken: res.Token(res.Last).String(),
	}
}

func (s *server) appended(w http.ResponseWriter, r *http.Request) (res localtier.Result, n int, warning string, err error) {
	stream, session, q := r.PathValue("stream"), s.session(w, r), queryOf(r)
	if err := cmp.Or(segment.CheckStream(stream), session.CheckWriter(r.Context(), stream)); err != nil {
		return res, 0, "", err
	}
	a, err := appendOptionsOf(r, q)
	if err != nil {
		return res, 0, "", err
	}
	decoder, err := decoderOf(r, q)
	if err != nil {
		return res, 0, "", err
	}
	body, held, done, err := s.body(r)
	if err != nil {
		return res, 0, "", err
	}
	// The writer keeps none of the rows' bytes after its return.
	defer done()
	if err := refuseEncoded(r.Header, &decoder, body); err != nil {
		return res, 0, "", err
	}
	rows, err := rowsOf(&decoder, body, held, nil)
	noteAssumedUTC(w, decoder.AssumedUTC)
	if err != nil {
		return res, 0, "", err
	}
	a.Stream, a.Rows = stream, rows
	res, err = session.Append(r.Context(), a)
	return res, len(rows), splitWarning(&decoder, body), err
}

// queryOf returns nil, which reads as empty, for a request without a query.
func queryOf(r *http.Request) url.Values {
	if r.URL.RawQuery == "" {
		return nil
	}
	return r.URL.Query()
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
		return p, fmt.Errorf("%w: sequence=%q: must be a number that the producer increases by one for each append", broker.ErrInvalid, text)
	}
	return p, nil
}
