package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

const (
	// HeartbeatEvery is the longest time for which a follower's sink receives nothing.
	HeartbeatEvery = 15 * time.Second
	// Patience is how long a follower retries while the catalog or bucket is unreachable.
	Patience = 30 * time.Second
)

// ErrStopping means that the process has begun to stop.
var ErrStopping = errors.New("this process is stopping")

var errLimit = errors.New("the follower wants no more rows")

// Request describes one follower.
type Request struct {
	Of chainread.Selection
	// Range has no tail and no upper bound.
	Range   chainread.Range
	Owners  chainread.Owners // nil if the follower asks no other writer
	Account *access.Account
	// Start goes to the sink, without its term if the follower turns out not to reach that owner.
	Start chainread.Start
	// Check, if set, is called before the follower waits. Its error ends the follow.
	Check func(context.Context) error
}

// follower is one call of Follow.
type follower struct {
	*Request
	feed    *feed
	out     Sink
	began   time.Time
	minTime int64 // earlier rows are omitted
	left    int   // rows until the limit

	pos   segment.Pos   // no row before it is missing; zero is the first live row
	claim segment.Token // as in chainread.Progress
	sent  segment.Pos   // the last row that the client has

	load    *load // nil until it has found one
	awaited *page // the page that it has waited for, which an eviction must not take away
	history history
	failing time.Time // when an outage began, or zero

	accepted bool      // the sink has been flushed or has received a row
	buffered bool      // the sink has received rows since it was flushed
	flushed  time.Time // when the client last received something
}

// Follow sends rows to out, in order and each once, and waits for new ones. It returns nil once Range.Limit
// rows are sent, and leaves the last Flush to the caller.
func (c *Cache) Follow(ctx context.Context, q *Request, out Sink) error {
	r, now := &q.Range, time.Now()
	f := &follower{
		Request: q, out: out, began: now, flushed: now, pos: r.From,
		minTime: coldload.Bounds{Since: r.Since}.MinTime(), left: cmp.Or(r.Limit, math.MaxInt),
	}
	if r.Filter != nil {
		f.out, f.left = &filteredSink{Sink: out, ctx: ctx, filter: c.reader.NewRowFilter(r.Filter), left: f.left, heard: now}, math.MaxInt
	}
	if r.Token != nil {
		f.claim, f.sent = *r.Token, r.Token.Pos()
	} else if r.Start != nil {
		f.claim = *r.Start
	}
	var leave func()
	f.feed, leave = c.join(q.Of, f.out.Format().Name)
	defer leave()
	defer f.leaveLoad()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(f.feed.open, func() {
		cancel(fmt.Errorf("%w: reconnect to this or another server and resume after the last token", ErrStopping))
	})()
	if err := f.run(ctx); !errors.Is(err, errLimit) {
		return err
	}
	return nil
}

func (f *follower) run(ctx context.Context) error {
	for ctx.Err() == nil {
		changed, err := f.step(ctx)
		pause := HeartbeatEvery
		switch {
		case ctx.Err() != nil:
			continue
		case err == nil:
		case !f.accepted || !chainread.IsOutage(err):
			return err
		case !f.failing.IsZero() && time.Since(f.failing) > Patience:
			return err
		default:
			f.failing, pause = cmp.Or(f.failing, time.Now()), f.feed.cache.reader.Poll
		}
		if err == nil && changed == nil {
			continue
		}
		if err := f.wait(ctx, changed, pause); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// step sends a page, or returns a channel to wait for.
func (f *follower) step(ctx context.Context) (changed <-chan struct{}, _ error) {
	found := f.locate(ctx)
	switch {
	case found.err != nil:
		return nil, f.afterFailure(found.err)
	case found.page != nil:
		return nil, f.takePage(ctx, found.page)
	case !found.reported:
		return found.changed, nil
	case found.at.State == chainread.Failing:
		return found.changed, found.at.Outage
	}
	if ok, err := f.passTo(ctx, found.at); !ok {
		return nil, err
	}
	f.failing = time.Time{}
	if found.at.State == chainread.Reading {
		return found.changed, nil
	}
	return found.changed, f.flush()
}

func (f *follower) takePage(ctx context.Context, p *page) error {
	if ok, err := f.checkHistory(ctx, p.claim()); !ok {
		return err
	}
	// The page must reflect the deletes before the request, and all but the most recent ones.
	liveAt := time.Now().Add(-chainread.TrimCheckEvery)
	if liveAt.Before(f.began) {
		liveAt = f.began
	}
	live, err := f.feed.isLive(ctx, p, liveAt)
	if err != nil {
		return err
	}
	if !live {
		f.feed.dropOutdated(p.load)
		return nil
	}
	if ctx.Err() != nil { // the page may belong to a new stream of the same name
		return context.Cause(ctx)
	}
	f.failing = time.Time{}
	return f.send(p)
}

// send sends the rows of a page that the follower wants, in runs of consecutive rows.
func (f *follower) send(p *page) error {
	wanted := func(i int) bool { return f.left > 0 && !p.pos(i).Less(f.pos) && p.rows[i].time >= f.minTime }
	for i := 0; i < len(p.rows); i++ {
		first := i
		for ; i < len(p.rows) && wanted(i); i++ {
			f.sent = p.pos(i)
			f.left--
		}
		if i == first {
			continue
		}
		f.accept()
		f.buffered = true
		if err := f.out.Shared(Encoded{p, p.rows[first:i]}); err != nil {
			return err
		}
	}
	f.pos, f.claim, f.history.from = p.next(), p.claim(), p.load
	switch {
	case f.left == 0:
		return errLimit
	case f.buffered:
		return f.flush()
	}
	return f.heartbeatIfDue()
}

// accept precedes everything that the sink receives.
func (f *follower) accept() {
	if f.accepted {
		return
	}
	f.accepted = true
	if f.Start.Owner != "" && f.hasNoOwner() {
		f.Start.Term = 0
	}
	f.out.Start(f.Start)
}

func (f *follower) flush() error {
	if f.accepted && !f.buffered {
		return nil
	}
	f.accept()
	f.buffered, f.flushed = false, time.Now()
	return f.out.Flush()
}

func (f *follower) heartbeatIfDue() error {
	if time.Since(f.flushed) < HeartbeatEvery {
		return nil
	}
	f.accept()
	f.buffered, f.flushed = false, time.Now()
	return f.out.Heartbeat()
}

// wait returns when a channel is closed, after a pause, or after a heartbeat.
func (f *follower) wait(ctx context.Context, changed <-chan struct{}, pause time.Duration) error {
	if f.Check != nil {
		if err := f.Check(ctx); err != nil {
			return err
		}
	}
	timer := time.NewTimer(min(pause, HeartbeatEvery-time.Since(f.flushed)))
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-ctx.Done():
	}
	wakeup.Yield(ctx)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return f.heartbeatIfDue()
}
