package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
)

// PrefixConsumeOptions of ConsumePrefix.
type PrefixConsumeOptions struct {
	// Name of the cursor, which is created if necessary. Consumers with the same prefix and name share the work.
	Name string
	// Limit is the total number of rows; 0 is unlimited.
	Limit int
	// Follow waits for new rows until the context ends.
	Follow bool
	// SkipExpired continues after rows that were deleted or expired before the cursor acknowledged them.
	SkipExpired bool
	// Warn, if set, receives what ConsumePrefix continues after: an ErrTrimmed for skipped rows, and an
	// ErrReassigned for a batch that will be delivered again.
	Warn func(error)
}

// heartbeatEvery lets several heartbeats fail within a lease of 10 seconds.
const heartbeatEvery = 2 * time.Second

// ConsumePrefix is Consume for all present and future streams whose name starts with prefix. Each stream is in order.
//
// Consumers with the same prefix and name divide the shards among themselves. Each row goes to one of them,
// unless a consumer fails or cannot reach a server for 10 seconds. handle may take any time.
//
// The error is ErrTrimmed if rows were deleted or expired before the cursor acknowledged them.
func (c *Client) ConsumePrefix(ctx context.Context, prefix string, o PrefixConsumeOptions, handle func([]Row) error) error {
	if o.Name == "" || o.Limit < 0 {
		return fmt.Errorf("consume prefix %q: %w: Name is required, and Limit must not be negative", prefix, ErrConfig)
	}
	m := &prefixMember{Client: c, prefix: prefix, options: o, name: rand.Text()}
	defer m.leave(ctx)
	var failing time.Time
	var pause backoff
	for left := cmp.Or(o.Limit, math.MaxInt); left > 0; {
		handled, more, err := m.consumeBatch(ctx, min(left, consumeRows), handle)
		if cut, ok := errors.AsType[interruptedPull](err); ok && ctx.Err() == nil {
			if failing = cmp.Or(failing, time.Now()); time.Since(failing) >= c.cfg.Patience {
				return cut.error
			}
			err, more = wakeup.Wait(ctx, pause.next()), true
		} else {
			failing, pause = time.Time{}, backoff{}
		}
		if err != nil {
			return err
		}
		if !more {
			return nil
		}
		left -= handled
	}
	return nil
}

// prefixMember is one call of ConsumePrefix.
type prefixMember struct {
	*Client
	prefix  string
	options PrefixConsumeOptions
	name    string
}

// interruptedPull is the error of a response that another pull can replace.
type interruptedPull struct{ error }

func (e interruptedPull) Unwrap() error { return e.error }

func prefixCursorCall(method, what, prefix, name string) *call {
	return &call{
		op: fmt.Sprintf("%s cursor %q on prefix %q", what, name, prefix), method: method, query: url.Values{"prefix": {prefix}},
		path: "/v1/prefix-cursors/" + segmentOf(name), place: place("prefix/" + prefix), repeat: true,
	}
}

func (m *prefixMember) call(what, action string) *call {
	q := prefixCursorCall(http.MethodPost, what, m.prefix, m.options.Name)
	q.path += "/" + action
	q.query.Set("member", m.name)
	return q
}

func (m *prefixMember) warn(err error) {
	if m.options.Warn != nil {
		m.options.Warn(err)
	}
}

// consumeBatch pulls, handles and acknowledges one batch.
func (m *prefixMember) consumeBatch(ctx context.Context, limit int, handle func([]Row) error) (handled int, more bool, _ error) {
	q := m.call("pull for", "pull")
	q.streams = true
	q.query.Set("limit", strconv.Itoa(limit))
	if m.options.Follow {
		q.query.Set("wait", consumeWait)
	}
	if m.options.SkipExpired {
		q.query.Set("skip_expired", "true")
	}
	a, err := m.do(ctx, q)
	if err != nil {
		return 0, false, markIncomplete(err)
	}
	defer m.keepLease(ctx)()
	rows, end, err := m.readPull(q, a)
	if err != nil {
		return 0, false, fmt.Errorf("%s: %w", q.op, cmp.Or(context.Cause(ctx), err))
	}
	if end.Skipped {
		m.warn(fmt.Errorf("%w: cursor %q on prefix %q skipped rows that were deleted or expired before it acknowledged them", ErrTrimmed, m.options.Name, m.prefix))
	}
	if len(rows) == 0 {
		return 0, *end.More, nil
	}
	if err := handle(rows); err != nil {
		return 0, false, err
	}
	return len(rows), true, m.acknowledge(ctx, end.Ack)
}

func (m *prefixMember) readPull(q *call, a *answer) ([]Row, batchEnd, error) {
	defer a.close()
	in := newLines(a, m.cfg.Silence)
	defer in.stop()
	defer m.reportOpenTransaction(q, in)
	rows, err := in.batch()
	switch {
	case errors.Is(err, ErrCut), errors.Is(err, ErrUnavailable):
		return nil, batchEnd{}, interruptedPull{err}
	case errors.Is(err, errEnd):
		return nil, batchEnd{}, interruptedPull{fmt.Errorf("%w: %s: the last line is missing", ErrCut, a.server)}
	case err != nil:
		return nil, batchEnd{}, err
	case in.batchEnd.More == nil:
		return nil, batchEnd{}, fmt.Errorf("%w: %s: the last line lacks the field more", ErrAnswer, a.server)
	}
	end := in.batchEnd
	_, _ = in.next() // the end marker, which the batch does not depend on
	return rows, end, nil
}

// keepLease sends heartbeats until stop is called. They outlast ctx, because the handler may.
func (m *prefixMember) keepLease(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var beating sync.WaitGroup
	beating.Go(func() {
		wakeup.Poll{Every: heartbeatEvery, FixedRate: true}.Repeat(ctx, func() {
			beat, end := context.WithTimeout(ctx, 2*heartbeatEvery)
			defer end()
			_, _ = m.do(beat, m.call("renew the lease of", "heartbeat")) // the acknowledgement reports a lost lease
		})
	})
	return func() { cancel(); beating.Wait() }
}

func (m *prefixMember) acknowledge(ctx context.Context, receipt string) error {
	body, err := json.Marshal(map[string]string{"ack": receipt})
	if err != nil {
		return err
	}
	err = evenIfEnded(ctx, func(ctx context.Context) error {
		q := m.call("acknowledge", "ack")
		q.header, q.body = http.Header{"Content-Type": {"application/json"}}, body
		_, err := m.do(ctx, q)
		return err
	})
	if errors.Is(err, ErrReassigned) {
		m.warn(err)
		return nil
	}
	return err
}

// leaveTime limits the wait for a request that only saves the other members some seconds.
const leaveTime = 2 * time.Second

func (m *prefixMember) leave(ctx context.Context) {
	if !m.reached.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTime)
	defer cancel()
	q := m.call("leave", "leave")
	q.told = true
	_, _ = m.do(ctx, q) // otherwise the lease ends by itself
}

// ResetPrefixCursor creates or moves a prefix cursor so that it continues at "start" or "end". Its consumers may keep running.
func (c *Client) ResetPrefixCursor(ctx context.Context, prefix, name, to string) error {
	q := prefixCursorCall(http.MethodPut, "reset", prefix, name)
	q.query.Set("to", to)
	return c.changePrefixCursor(ctx, q, name)
}

// RemovePrefixCursor deletes a prefix cursor, or fails with ErrNoConsumer.
func (c *Client) RemovePrefixCursor(ctx context.Context, prefix, name string) error {
	q := prefixCursorCall(http.MethodDelete, "remove", prefix, name)
	q.repeat = false
	return c.changePrefixCursor(ctx, q, name)
}

func (c *Client) changePrefixCursor(ctx context.Context, q *call, name string) error {
	if name == "" {
		return fmt.Errorf("%s: %w: a cursor name is required", q.op, ErrConfig)
	}
	_, err := c.do(ctx, q)
	return err
}
