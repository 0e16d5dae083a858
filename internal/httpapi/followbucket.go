package httpapi

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/segment"
)

// absorbed sends the rows in the bucket, up to the tip as of the last poll, or as of now if fresh.
func (f *follower) absorbed(ctx context.Context, fresh bool) error {
	t, err := f.tip(ctx, fresh)
	if err != nil && (!errors.Is(err, catalog.ErrNotFound) || !f.src.mayCome()) {
		return err
	}
	if t.closed && !f.pos.Less(t.next) {
		return errChainEnded
	}
	for f.pos.Less(t.next) {
		p, err := f.nextPage(ctx, t.next)
		f.current = false
		if err != nil {
			err = f.passed(ctx, err)
		} else {
			err = f.sendPage(p)
		}
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
	}
	// New rows are read without a time bound, so that all followers can share them.
	f.current, f.since = time.Since(f.round) < loadTime, time.Time{}
	return nil
}

// nextPage returns the page with the follower's position. It reflects all trims made before the
// request began or more than trimCheckEvery ago.
func (f *follower) nextPage(ctx context.Context, before segment.Pos) (*page, error) {
	liveAt := time.Now().Add(-trimCheckEvery)
	if liveAt.Before(f.began) {
		liveAt = f.began
	}
	key := pageKey{f.pos, coldload.Bounds{Since: f.since}.MinTime()}
	for {
		p := f.feed.page(ctx, key, func() *load { return f.newLoad(before) })
		if err := f.awaitPage(ctx, p); errors.Is(err, errLoadStopped) {
			continue
		} else if err != nil {
			return nil, err
		}
		if live, err := f.feed.isLive(ctx, p, liveAt); live || err != nil {
			return p, err
		}
		f.feed.discard(p.load)
	}
}

func (f *follower) newLoad(before segment.Pos) *load {
	l := &load{
		feed: f.feed, src: f.src, catalog: f.Catalog, before: before, since: f.since, wake: make(chan struct{}, 1),
		lane: lane{f.places.catchUps, &f.places.queuedCatchUps},
	}
	if f.current {
		l.lane = lane{f.places.tipLoads, &f.places.queuedTipLoads}
	}
	return l
}

// awaitPage sends heartbeats until a page is ready, and returns its error.
func (f *follower) awaitPage(ctx context.Context, p *page) error {
	for {
		select {
		case <-p.ready:
			return p.err
		case <-time.After(time.Until(f.out.beatAt())):
			if err := f.out.beat(); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// sendPage sends the rows of a page that the follower wants, in runs of consecutive rows.
func (f *follower) sendPage(p *page) error {
	wanted := func(i int) bool { return f.left > 0 && !p.pos(i).Less(f.pos) && p.rows[i].time >= f.minTime }
	given := f.given
	for i := 0; i < len(p.rows); i++ {
		first := i
		for ; i < len(p.rows) && wanted(i); i++ {
			f.given = p.pos(i)
			f.left--
		}
		if err := f.out.pageRows(p, p.rows[first:i]); err != nil {
			return err
		}
	}
	f.pos = p.next
	switch {
	case f.left == 0:
		return errEnough
	case f.given == given:
		return nil
	}
	return f.out.push()
}

func (f *follower) tip(ctx context.Context, fresh bool) (tip, error) {
	if fresh {
		return f.src.tip(ctx)
	}
	return f.tips.look(ctx, f.src.key(), f.src.tip)
}

// passed: a trim is no loss if it gave up nothing that this follower had not seen.
func (f *follower) passed(ctx context.Context, err error) error {
	if !errors.Is(err, coldload.ErrTrimmed) && !errors.Is(err, coldload.ErrDeleted) {
		return err
	}
	if gone := (*coldload.ReadError)(nil); f.pos == (segment.Pos{}) && errors.As(err, &gone) {
		f.pos = gone.First // it asked for what is live, and waits for rows that come again
		return nil
	}
	next, ok, planErr := f.src.passed(ctx, f.pos)
	if planErr != nil {
		return planErr
	}
	if !ok {
		return err
	}
	f.pos = later(f.pos, next)
	return nil
}
