package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/google/uuid"

	"github.com/strandline/strandline/segment"
)

// Ack is when an append is acknowledged.
type Ack string

// The acknowledgements.
const (
	AckDefault Ack = ""       // the writer's own
	AckLocal   Ack = "local"  // durable on the writer's disk: losing that disk can lose what is not published yet
	AckShared  Ack = "shared" // in the bucket: survives the writer and its disk
	// AckMirrored is on the writer's disk and in the catalog, and survives the loss of either. Without
	// a mirror, or when it is overloaded, it waits as AckShared does.
	AckMirrored Ack = "mirrored"
)

// AppendOptions of one append. The zero value is for rows that must not come in twice and must
// not be lost: the client gives the append a key or a producer, and repeats it until it has an answer.
type AppendOptions struct {
	Ack Ack
	// Key is the Idempotency-Key, 1 to 200 printable ASCII bytes: for a caller that itself
	// repeats an append after a crash, with the same rows. Empty: one of the client's making.
	Key string
	// Producer and Sequence are an idempotent producer's name and its own number of this append,
	// one more with each append to the same shard; instead of a key.
	Producer string
	Sequence uint64
	// AtMostOnce sends no key: an append whose answer is lost is ErrUnknown, and not repeated.
	AtMostOnce bool
	// ExactTimes sends a Time of 0 as 1970. Without it such a row gets the server's time.
	// A Time of math.MinInt64 always gets the server's time.
	ExactTimes bool
	// IfLast appends only if the stream's last row is at this position, such as
	// Appended.LastToken or Row.Position, or "none" for an empty stream. Otherwise the error
	// is ErrCondition. An Appender advances it after each append.
	IfLast string
	// ReportRepeat sets Appended.Repeated. Without it, a repeat's result equals the original.
	ReportRepeat bool
}

// Appended is where an append's rows stand: consecutive seqs from First to Last.
type Appended struct {
	Stream string        `json:"stream"`
	Epoch  segment.Epoch `json:"epoch"`
	Shard  segment.Shard `json:"shard"`
	Term   segment.Term  `json:"term"`
	First  segment.Seq   `json:"first"`
	Last   segment.Seq   `json:"last"`
	Rows   int           `json:"rows"`
	// The positions as tokens, which reads take as From and After, and which know their history.
	FirstToken string `json:"first_token"`
	LastToken  string `json:"last_token"`
	// Repeated means that an earlier call with this Key, or Producer and Sequence, stored the rows,
	// and this one stored nothing. They may have been deleted since. It needs
	// AppendOptions.ReportRepeat, and is false if this call's own first attempt may have stored them.
	Repeated bool `json:"repeated,omitempty"`
}

// Append appends rows to a stream, in one call: they get consecutive seqs and all of them are
// durable, as ack says, when it returns; or none is acknowledged. Of a row Time (nanoseconds since
// 1970 UTC; 0: now, by the server's clock), Txn and Payload count; its Seq is the server's to give.
//
// One call holds at most 16 MiB and 262,144 rows (ErrTooLarge). It goes on for
// Config.Patience while no server has the shard, and while one asks to come back until ctx ends. ErrUnknown, with
// any other kind: the rows may be there; the same call with the same Key or Sequence answers what
// became of them. ErrKeyReused and ErrSequence: other rows stand under this number, or a gap would.
//
// Concurrent calls share requests, unless they have a Key or 32 KiB of rows. Each keeps its own
// result, condition, context and error. Up to four calls are sent at once. Further ones may wait for
// the request before them, but at most 5 ms.
func (c *Client) Append(ctx context.Context, stream string, rows []segment.Row, o AppendOptions) (Appended, error) {
	return c.combiner.append(ctx, stream, rows, o, nil)
}

func appendOp(stream string) string { return "append to " + strconv.Quote(stream) }

// appendResponse is a server's result for one stream.
type appendResponse struct {
	Appended
	// Pending means that the rows are not acknowledged until they are confirmed.
	Pending bool `json:"pending"`
}

// post sends an append to the single-stream route, with retries, and records its result.
func (c *Client) post(ctx context.Context, p *pendingAppend) error {
	q, err := c.appendCall(p)
	if err != nil {
		return callError(appendOp(p.stream), false, err)
	}
	a, err := c.do(ctx, q)
	if err != nil {
		return err
	}
	var out appendResponse
	err = a.into(&out)
	// Whoever acknowledged is asked by Flush.
	c.tookRows(a.taker(), out.Shard)
	if err == nil && !out.places(len(p.rows)) {
		err = fmt.Errorf("%w: %s did not return the rows' positions: %.200q", ErrAnswer, a.server, a.body)
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %w", q.op, ErrUnknown, err)
	}
	out.Repeated = out.Repeated && !a.uncertain
	p.succeed(out.Appended, out.Pending)
	return nil
}

// places says whether so many rows stand there. What else answers at an address, a proxy's page
// say, is no acknowledgement.
func (a *Appended) places(rows int) bool {
	return a.Epoch != 0 && a.First != 0 && a.Last >= a.First && uint64(a.Last-a.First) == uint64(rows)-1 //nolint:gosec // 1 or more
}

// appendCall sends an append under its producer or key, or else under a new key.
func (c *Client) appendCall(p *pendingAppend) (*call, error) {
	o := p.options
	b, err := c.body.of(p.rows, o.ExactTimes, c.compressFrom(), c.plain.Load())
	if err != nil {
		return nil, err
	}
	q := &call{
		op: appendOp(p.stream), method: http.MethodPost,
		path:  "/v1/streams/" + segmentOf(p.stream) + "/rows",
		place: c.ownerPlace(p.stream), repeat: !o.AtMostOnce,
	}
	q.setRows(b, p)
	if o.IfLast != "" {
		q.query.Set("if_last", o.IfLast) // an older server refuses this, but would ignore If-Match
	}
	switch {
	case p.producer.Name != "":
		q.query.Set("producer", p.producer.Name)
		q.query.Set("sequence", strconv.FormatUint(p.producer.Sequence, 10))
	case o.Key != "":
		q.header.Set("Idempotency-Key", o.Key)
	case !o.AtMostOnce:
		q.header.Set("Idempotency-Key", uuid.NewString())
	}
	return q, nil
}

// setRows gives a request its body, and the acknowledgement mode of its first append.
func (q *call) setRows(b body, first *pendingAppend) {
	q.header, q.body, q.plain = http.Header{"Content-Type": {b.kind}}, b.bytes, b.plain
	q.query, q.direct, q.loan, q.memory = url.Values{}, true, b.loan, b.memory
	if b.encoding != Identity {
		q.header.Set("Content-Encoding", string(b.encoding))
	}
	if ack := first.options.Ack; ack != AckDefault {
		q.query.Set("ack", string(ack))
	}
	if first.later {
		q.query.Set("confirm", "later")
	}
}

// maxKey bounds an Idempotency-Key.
const maxKey = 200

func (o *AppendOptions) check(stream string, rows []segment.Row) error {
	if len(rows) == 0 {
		return fmt.Errorf("%w: no rows", ErrConfig)
	}
	if err := o.Validate(); err != nil {
		return err
	}
	return segment.CheckStream(stream)
}

// Validate returns an error for options that no append accepts. The server checks IfLast.
func (o *AppendOptions) Validate() error {
	switch {
	case o.Ack != AckDefault && o.Ack != AckLocal && o.Ack != AckMirrored && o.Ack != AckShared:
		return fmt.Errorf("%w: ack %q: use local, mirrored or shared", ErrConfig, o.Ack)
	case o.Key != "" && o.Producer != "", o.AtMostOnce && (o.Key != "" || o.Producer != ""):
		return fmt.Errorf("%w: set at most one of Key, Producer and AtMostOnce", ErrConfig)
	case o.Producer == "" && o.Sequence != 0:
		return fmt.Errorf("%w: Sequence requires Producer", ErrConfig)
	case len(o.Key) > maxKey:
		return fmt.Errorf("%w: Key must be at most %d bytes", ErrConfig, maxKey)
	}
	for _, b := range []byte(o.Key) {
		if b <= ' ' || b > '~' {
			return fmt.Errorf("%w: Key %q: use printable ASCII", ErrConfig, o.Key)
		}
	}
	if o.Producer != "" {
		return segment.CheckProducer(o.Producer)
	}
	return nil
}
