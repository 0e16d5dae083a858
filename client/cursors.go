package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"net/http"
	"net/url"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
)

// Cursor is a named, durable position in one stream, or in all streams with a prefix.
type Cursor struct {
	Stream string `json:"stream"`
	Name   string `json:"name"`
	// Prefix is set instead of Stream and Next for a prefix cursor, and Members counts its live consumers.
	Prefix  *string `json:"prefix,omitempty"`
	Members int     `json:"members,omitempty"`
	// Next is the first position that is not acknowledged. Zero is the start of the stream.
	Next Position `json:"next"`
	// Lag is the number of live rows from Next on. Only the stream's owner counts rows that are not uploaded yet.
	Lag       int64 `json:"lag"`
	Estimated bool  `json:"estimated,omitempty"`
	// Trimmed means that unacknowledged rows were deleted, so pulls fail until ResetCursor.
	Trimmed bool      `json:"trimmed,omitempty"`
	Updated time.Time `json:"updated"`
	// LagSeconds is the time since the oldest unread row arrived. It is nil if that is unknown.
	LagSeconds *float64 `json:"lag_seconds,omitempty"`
}

func cursorCall(method, what, stream, name string) (*call, error) {
	q := &call{
		op: fmt.Sprintf("%s cursor %q on %q", what, name, stream), method: method, query: url.Values{},
		path: "/v1/streams/" + segmentOf(stream) + "/cursors/" + segmentOf(name), place: appendsOf(stream), repeat: true,
	}
	if stream == "" || name == "" {
		return nil, fmt.Errorf("%s: %w: a stream name and a cursor name are required", q.op, ErrConfig)
	}
	return q, nil
}

// PullCursor yields up to limit rows after a cursor (0: 1,000), without moving it. A new cursor
// starts at the first live row. The error is ErrTrimmed or ErrDeleted if rows were deleted before
// the cursor acknowledged them.
func (c *Client) PullCursor(ctx context.Context, stream, name string, limit int) iter.Seq2[Row, error] {
	return c.pullCursor(ctx, stream, ConsumeOptions{Name: name, Limit: limit})
}

// pullCursor makes one pull.
func (c *Client) pullCursor(ctx context.Context, stream string, o ConsumeOptions) iter.Seq2[Row, error] {
	q, err := cursorCall(http.MethodPost, "pull for", stream, o.Name)
	if err != nil {
		return failing(err)
	}
	q.path += "/pull"
	if o.Follow {
		q.query.Set("wait", consumeWait)
	}
	return c.read(ctx, *q, ReadOptions{Limit: cmp.Or(o.Limit, 1000)})
}

// AckCursor durably advances a cursor past the row at a position, as Row.Position gives it. It
// never moves the cursor back. After ErrForked, pull again.
func (c *Client) AckCursor(ctx context.Context, stream, name, position string) error {
	q, err := cursorCall(http.MethodPost, "acknowledge", stream, name)
	if err != nil {
		return err
	}
	q.path += "/ack"
	q.header = http.Header{"Content-Type": {"application/json"}}
	if q.body, err = json.Marshal(map[string]string{"token": position}); err != nil {
		return fmt.Errorf("%s: %w", q.op, err)
	}
	_, err = c.do(ctx, q)
	return err
}

// ResetCursor creates or moves a cursor so that it continues at "start", "end" or a position.
// It returns the cursor's next position.
func (c *Client) ResetCursor(ctx context.Context, stream, name, to string) (Position, error) {
	q, err := cursorCall(http.MethodPut, "reset", stream, name)
	if err != nil {
		return Position{}, err
	}
	q.query.Set("to", to)
	out, err := document[Cursor](ctx, c, q)
	return out.Next, err
}

// RemoveCursor deletes a cursor, or fails with ErrNoConsumer.
func (c *Client) RemoveCursor(ctx context.Context, stream, name string) error {
	q, err := cursorCall(http.MethodDelete, "remove", stream, name)
	if err != nil {
		return err
	}
	q.repeat = false
	_, err = c.do(ctx, q)
	return err
}

// Cursors lists a stream's cursors by name, or those of all streams and prefixes if stream is empty.
func (c *Client) Cursors(ctx context.Context, stream string) ([]Cursor, error) {
	all := []Cursor{}
	for after := ""; ; {
		var page struct {
			Cursors []Cursor
			Next    string
		}
		if err := c.get(ctx, "list cursors", "/v1/cursors", url.Values{"stream": {stream}, "after": {after}}, &page); err != nil {
			return nil, err
		}
		if all, after = append(all, page.Cursors...), page.Next; after == "" {
			return all, nil
		}
	}
}

// Groups decodes a page of GET /v1/groups into out: the offsets and lag of Kafka consumer groups, in
// one partition's stream or, if stream is empty, in all. after is the previous page's next field.
func (c *Client) Groups(ctx context.Context, stream, after string, out any) error {
	return c.get(ctx, "list groups", "/v1/groups", url.Values{"stream": {stream}, "after": {after}}, out)
}

// ConsumeOptions of Consume.
type ConsumeOptions struct {
	// Name of the cursor, which is created if necessary.
	Name string
	// Limit is the total number of rows; 0 is unlimited.
	Limit int
	// Follow waits for new rows, and for the stream to be created, until the context ends. If the stream
	// is deleted after its last row was acknowledged, it waits for a new stream of that name.
	Follow bool
}

const (
	// A batch is what a crash can deliver twice.
	consumeRows  = 10_000
	consumeBytes = 8 << 20
	// consumeWait is below the 60 seconds after which common proxies end a silent request.
	consumeWait = "45s"
	// If the server does not wait, an idle follower polls less and less often within these bounds.
	consumePollMin = 50 * time.Millisecond
	consumePollMax = time.Second
	// ackGrace lets a handled batch be acknowledged after the context has ended.
	ackGrace = 5 * time.Second
)

// Consume passes the rows after a cursor to handle in batches, and acknowledges each batch for
// which handle returns nil. Delivery is at least once: after an error or a crash, the next call
// repeats the last batch. Run one consumer per cursor. Its errors include those of PullCursor.
func (c *Client) Consume(ctx context.Context, stream string, o ConsumeOptions, handle func([]Row) error) error {
	if o.Limit < 0 {
		return fmt.Errorf("consume %q: %w: Limit %d", stream, ErrConfig, o.Limit)
	}
	left, pause := cmp.Or(o.Limit, math.MaxInt), consumePollMin
	for left > 0 {
		began := time.Now()
		batch, more, err := c.pullBatch(ctx, stream, ConsumeOptions{Name: o.Name, Limit: min(left, consumeRows), Follow: o.Follow})
		if len(batch) > 0 {
			last := batch[len(batch)-1].Position()
			if err := handle(batch); err != nil {
				return err
			}
			left, pause = left-len(batch), consumePollMin
			if err = c.ackHandled(ctx, stream, o.Name, last); err == nil && (more || o.Follow) {
				continue
			}
		}
		// After a fork, the next pull continues with the new owner's rows.
		retry := errors.Is(err, ErrForked) || o.Follow && (err == nil || errors.Is(err, ErrNoStream))
		if !retry {
			return err
		}
		if wakeup.Sleep(ctx, pause-time.Since(began)) != nil || ctx.Err() != nil {
			return context.Cause(ctx)
		}
		pause = min(2*pause, consumePollMax)
	}
	return nil
}

// pullBatch also returns the rows before an error. more means that further rows may follow.
func (c *Client) pullBatch(ctx context.Context, stream string, o ConsumeOptions) (batch []Row, more bool, _ error) {
	size := 0
	for row, err := range c.pullCursor(ctx, stream, o) {
		if err != nil {
			return batch, true, err // the next pull reports a lasting error again
		}
		batch, size = append(batch, row), size+len(row.Payload)+len(row.Txn)
		if size >= consumeBytes {
			return batch, true, nil
		}
	}
	return batch, len(batch) == o.Limit, nil
}

func (c *Client) ackHandled(ctx context.Context, stream, name, position string) error {
	return evenIfEnded(ctx, func(ctx context.Context) error { return c.AckCursor(ctx, stream, name, position) })
}

// evenIfEnded repeats an acknowledgement that failed because ctx has ended.
func evenIfEnded(ctx context.Context, ack func(context.Context) error) error {
	err := ack(ctx)
	if err == nil || ctx.Err() == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), ackGrace)
	defer cancel()
	return ack(ctx)
}
