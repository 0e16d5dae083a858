package client

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/strandline/strandline/segment"
)

// Row is a row as it was read.
type Row struct {
	Stream string
	Epoch  segment.Epoch
	// Term of the history that the server knew the row in; 0: the row is in the bucket, and
	// no history can be without it.
	Term segment.Term
	segment.Row
	// Kafka has the offset, key and headers of a row of a topic's partition. It is nil in other streams.
	Kafka *segment.KafkaRecord `json:",omitempty"`
}

// Pos is the row's position.
func (r *Row) Pos() segment.Pos { return segment.Pos{Epoch: r.Epoch, Seq: r.Seq} }

// Position is how reads take the row's position (From, After) and consumers acknowledge it: a
// token, or EPOCH.SEQ where there is no term.
func (r *Row) Position() string {
	if r.Term != 0 {
		return segment.Token{Epoch: r.Epoch, Term: r.Term, Seq: r.Seq}.String()
	}
	return r.Pos().String()
}

// ReadOptions of one read. A position is a seq of the server's epoch, EPOCH.SEQ, or a token as
// Row.Position and Appended give it. A bare seq is refused with ErrInvalid if it could mean live rows
// from before a reshard or rebuild.
type ReadOptions struct {
	From  string // the first row; empty: the first that is live
	After string // the row before the first; instead of From
	To    string // the last row; empty: the tip. Not with Follow
	Limit int    // rows; 0: no limit
	// Owner moves a follow to the shard's owner, which has local rows before they are uploaded.
	// Other reads include those rows without it.
	Owner bool
	// Published omits the rows that only the shard's owner has: those acknowledged as local and not
	// uploaded yet. Without it, a read fails with ErrIncomplete if that owner cannot be asked. It
	// cannot be used with Owner or Follow.
	Published bool
	// Follow waits for new rows until the context ends. It fails with ErrDeleted if the stream is deleted.
	Follow bool
	// Since omits rows with an earlier timestamp; they do not count toward Limit.
	Since time.Time
	// Until omits rows with this timestamp or a later one. It cannot be used with Follow.
	Until time.Time
	// Contains selects the rows with this text in the payload, key, headers or transaction ID, ignoring
	// case. It has at most 1,024 bytes. The server filters, and Limit and Tail count only the matches.
	Contains string
	// Severity selects the OTLP log records at this level or above: "trace", "debug", "info", "warn", "error",
	// "fatal", or a number from 1 to 24. Rows without one are omitted; see Config.OnNoSeverity.
	Severity string
	// Where selects rows by their fields. Rows that only may match, such as those that are not JSON,
	// are omitted; see Config.OnUncertain.
	Where *FieldFilter
	// Tail starts at the last Tail rows that the other options select; Limit counts from there.
	// It applies to streams only.
	Tail int
	// Offset starts a topic's partition at the first record from this Kafka offset on, instead of From,
	// After or Tail. The read fails with ErrTrimmed if the offset was deleted. Beyond the partition's
	// next offset it fails with ErrInvalid, or with ErrUnpublished if only the shard's owner can tell.
	Offset *int64
}

// FromNow as ReadOptions.From starts after the last row of the stream that the server has.
const FromNow = "now"

// Rows yields a stream's rows in order, each once. The last pair carries an error if the read is
// not whole; without one, every row that was acknowledged before the call (up to To or Limit) was
// delivered. Its row's bytes are the caller's.
//
// An answer that is cut, or a server that stops, is gone on from behind the last row, at whatever
// server answers then. That is given up with ErrCut or ErrUnreachable if no row and no heartbeat
// came for Config.Patience. ErrTrimmed: rows between were given up before they were read;
// ErrForked: rows that were delivered are not in the history any more (their writer's disk was
// lost before they were in the bucket); ErrDamage, ErrOrder: never passed over in silence.
//
// Seqs are numbers of a whole shard, so a stream's have gaps. That no row is missing between two
// is the server's word: it ends the read with a problem instead.
func (c *Client) Rows(ctx context.Context, stream string, o ReadOptions) iter.Seq2[Row, error] {
	q := call{
		op: "read " + strconv.Quote(stream), method: http.MethodGet,
		path: "/v1/streams/" + segmentOf(stream) + "/rows", place: readsOf(stream),
	}
	if stream == "" {
		return failing(fmt.Errorf("%s: %w: a stream name is required", q.op, ErrConfig))
	}
	if o.Contains != "" {
		q.query = url.Values{"paged": {"false"}} // a server of 0.7.0 pages by default
	}
	return c.read(ctx, q, o)
}

// ShardRows yields a chain's rows, all streams in the shard's order; else as Rows does. Epoch 0
// is the server's. Rows of trimmed and of reserved streams are left out.
func (c *Client) ShardRows(ctx context.Context, chain segment.Chain, o ReadOptions) iter.Seq2[Row, error] {
	if o.Offset != nil {
		return failing(fmt.Errorf("read shard %d: %w: Offset applies to one partition", chain.Shard, ErrConfig))
	}
	return c.read(ctx, call{
		op: fmt.Sprintf("read shard %d", chain.Shard), method: http.MethodGet,
		path: shardPath(chain) + "/rows", query: epochOf(chain), place: "read/" + chainPlace(chain),
	}, o)
}

func shardPath(c segment.Chain) string {
	return "/v1/shards/" + strconv.FormatUint(uint64(c.Shard), 10)
}

func epochOf(c segment.Chain) url.Values {
	q := url.Values{}
	if c.Epoch != 0 {
		q.Set("epoch", strconv.FormatUint(uint64(c.Epoch), 10))
	}
	return q
}

// read is a read that goes on after a cut.
func (c *Client) read(ctx context.Context, q call, o ReadOptions) iter.Seq2[Row, error] {
	if err := o.Validate(); err != nil {
		return failing(fmt.Errorf("%s: %w", q.op, err))
	}
	header := http.Header{"Accept": {ndjsonType}}
	maps.Copy(header, q.header)
	q.repeat, q.streams, q.header = true, true, header
	if q.query == nil {
		q.query = url.Values{}
	}
	for name, v := range map[string]string{"from": o.From, "after": o.After, "to": o.To} {
		if v != "" {
			q.query.Set(name, v)
		}
	}
	if !o.Since.IsZero() {
		q.query.Set("since", o.Since.UTC().Format(time.RFC3339Nano))
	}
	if !o.Until.IsZero() {
		q.query.Set("until", o.Until.UTC().Format(time.RFC3339Nano))
	}
	if o.Tail > 0 {
		q.query.Set("tail", strconv.Itoa(o.Tail))
		if !o.Follow && (o.Limit == 0 || o.Limit > o.Tail) {
			o.Limit = o.Tail // a resumed read must not run on into newer rows
		}
	}
	if o.Offset != nil {
		q.query.Set(offsetParameter, strconv.FormatInt(*o.Offset, 10))
	}
	o.setFilter(q.query)
	if o.Follow {
		q.query.Set("follow", "true")
	}
	if o.Published {
		q.query.Set(publishedParameter, "true")
	}
	return func(yield func(Row, error) bool) {
		r := &reading{Client: c, q: q, follow: o.Follow, owner: o.Owner, published: o.Published, limit: o.Limit, yield: yield}
		r.q.query = cloned(q.query) // each range over the rows is a read of its own
		if err := r.run(ctx); err != nil && !r.over {
			yield(Row{}, markIncomplete(o.explainFilter(err)))
		}
	}
}

// Validate returns an ErrConfig for options that no read accepts. The server checks the positions.
func (o *ReadOptions) Validate() error {
	switch {
	case o.From != "" && o.After != "":
		return fmt.Errorf("%w: use From or After, not both", ErrConfig)
	case o.Offset != nil && (o.From != "" || o.After != "" || o.Tail != 0):
		return fmt.Errorf("%w: Offset cannot be used with From, After or Tail", ErrConfig)
	case o.Offset != nil && *o.Offset < 0:
		return fmt.Errorf("%w: Offset %d is negative", ErrConfig, *o.Offset)
	case o.Published && (o.Follow || o.Owner):
		return fmt.Errorf("%w: Published cannot be used with Follow or Owner", ErrConfig)
	case o.Follow && o.To != "":
		return fmt.Errorf("%w: To cannot be used with Follow", ErrConfig)
	case o.Follow && !o.Until.IsZero():
		return fmt.Errorf("%w: Until cannot be used with Follow", ErrConfig)
	case !o.Until.IsZero() && o.Until.Before(o.Since):
		return fmt.Errorf("%w: Until is before Since", ErrConfig)
	case o.Tail < 0:
		return fmt.Errorf("%w: Tail %d is negative", ErrConfig, o.Tail)
	case o.Limit < 0:
		return fmt.Errorf("%w: Limit %d", ErrConfig, o.Limit)
	}
	return o.checkWhere()
}

func cloned(v url.Values) url.Values {
	out := make(url.Values, len(v))
	for name, values := range v {
		out[name] = slices.Clone(values)
	}
	return out
}

func failing(err error) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) { yield(Row{}, err) }
}
