package broker

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// sendPublished sends the rows in the bucket, up to the tip as of the last poll, or as of now if fresh.
func (f *follower) sendPublished(ctx context.Context, fresh bool) error {
	err := f.sendToTip(ctx, fresh)
	for range chainread.MaxTurns {
		if !errors.Is(err, catalog.ErrNotFound) || !f.src.mayBeCreated() {
			break
		}
		// The stream was forgotten after a poll. Only a new poll shows that it is still absent,
		// because the failed read is shared and may be older than this round.
		err = f.sendToTip(ctx, true)
	}
	return err
}

// sendToTip is one attempt of sendPublished.
func (f *follower) sendToTip(ctx context.Context, fresh bool) error {
	polled := time.Now().Add(-f.tips.every) // a shared poll can be this old
	t, err := f.tip(ctx, fresh)
	if err != nil && (!errors.Is(err, catalog.ErrNotFound) || !f.src.mayBeCreated()) {
		return err
	}
	if err := f.observeTip(ctx, t); err != nil {
		return err
	}
	if t.next == (segment.Pos{}) {
		if err := f.checkAbsent(ctx); err != nil {
			return err
		}
	}
	if t.closed && !f.pos.Less(t.next) {
		return ErrChainEnded
	}
	for f.pos.Less(t.next) {
		p, err := f.nextPage(ctx, t.next)
		f.current = false
		if err != nil {
			err = f.skipTrim(ctx, err)
		} else {
			err = f.sendPage(ctx, p)
		}
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
	}
	f.watch.caughtUp(polled, t.next != segment.Pos{})
	// New rows are read without a time bound, so that all followers can share them.
	f.current, f.since = time.Since(f.round) < loadTime, time.Time{}
	return nil
}

// liveAt is the time up to which a page must reflect trims: the start of the request, or
// chainread.TrimCheckEvery ago if that is later.
func (f *follower) liveAt() time.Time {
	if at := time.Now().Add(-chainread.TrimCheckEvery); at.After(f.began) {
		return at
	}
	return f.began
}

// nextPage returns the page with the follower's position.
func (f *follower) nextPage(ctx context.Context, before segment.Pos) (*page, error) {
	liveAt := f.liveAt()
	key := pageKey{f.pos, coldload.Bounds{Since: f.since}.MinTime()}
	for {
		p := f.feed.page(ctx, key, func() *load { return f.newLoad(before) })
		if err := f.awaitClosed(ctx, p.ready); err != nil {
			return nil, err
		}
		if errors.Is(p.err, errLoadStopped) {
			continue
		} else if p.err != nil {
			return nil, p.err
		}
		if live, err := f.feed.isLive(ctx, p, liveAt); live || err != nil {
			return p, err
		}
		f.feed.discard(p.load)
	}
}

func (f *follower) newLoad(before segment.Pos) *load {
	l := &load{
		feed: f.feed, src: f.src, before: before, since: f.since, wake: make(chan struct{}, 1),
		lane: f.feeds.catchUps, by: f.Account(), outcomes: f.Outcomes().Cached(),
	}
	if f.current {
		l.lane = f.feeds.tipLoads
	}
	return l
}

// sendPage sends the rows of a page that the follower wants, in runs of consecutive rows.
func (f *follower) sendPage(ctx context.Context, p *page) error {
	if ctx.Err() != nil { // the page may belong to a new stream of the same name
		return context.Cause(ctx)
	}
	var stop error
	wanted := func(i int) bool {
		ok := f.left > 0 && !p.pos(i).Less(f.pos) && p.rows[i].time >= f.minTime
		if ok && i < len(p.tags) {
			ok, stop = f.admit(ctx, p.rows[i].stream, p.tags[i], p.token(p.rows[i].seq), p.live == nil)
		}
		return ok
	}
	for i := 0; i < len(p.rows) && stop == nil; i++ {
		first := i
		for ; i < len(p.rows) && wanted(i); i++ {
			f.sent = p.pos(i)
			f.left--
		}
		if i == first {
			continue
		}
		f.accepted, f.buffered = true, true
		if err := f.out.Shared(Encoded{p, p.rows[first:i]}); err != nil {
			return err
		}
	}
	if stop != nil {
		if p.load != nil && errors.Is(stop, chainread.ErrReread) {
			f.feed.discard(p.load)
		}
		return stop
	}
	if f.pos = p.next; p.live != nil {
		f.claim = new(p.token(p.next.Seq - 1))
	}
	switch {
	case f.left == 0:
		return errLimit
	case !f.buffered:
		return nil
	}
	return f.flush()
}

func (f *follower) tip(ctx context.Context, fresh bool) (tip, error) {
	if fresh {
		return f.src.tip(ctx)
	}
	return f.tips.get(ctx, f.src.key(), f.tipAfter, f.src.tip)
}

// skipTrim moves the follower past a trim that deleted no row that it had yet to receive.
func (f *follower) skipTrim(ctx context.Context, err error) error {
	if !errors.Is(err, coldload.ErrTrimmed) && !errors.Is(err, coldload.ErrDeleted) {
		return err
	}
	gap := errors.Is(err, forgotten.ErrGap)
	if gone := (*coldload.ReadError)(nil); (f.pos == segment.Pos{} || gap && !f.hasPosition()) && errors.As(err, &gone) {
		f.pos = gone.First // it follows from the first live row, so it waits for new ones
		return nil
	}
	if gap {
		if continuous, watchErr := f.watchedThroughout(ctx); !continuous {
			return cmp.Or(watchErr, err)
		}
	}
	next, ok, planErr := f.src.skipTrim(ctx, f.pos)
	if planErr != nil {
		return planErr
	}
	if !ok {
		return err
	}
	f.pos = segment.Later(f.pos, next)
	return nil
}
