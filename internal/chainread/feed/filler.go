package feed

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/segment"
)

const (
	// loadAhead is how far a read of the bucket may get ahead of its fastest follower. The number of other
	// reads has no limit, so they fill a page only once a follower waits for it, or has requested the full page
	// before it. That saves a long read one switch of goroutines per page.
	loadAhead = 1 << 20
	// While other loads are queued, a read of the bucket stops once it has run for loadTime, or has waited for
	// its followers for LoadPatience in total.
	loadTime     = 10 * time.Second
	LoadPatience = 100 * time.Millisecond
	// loadAbandoned is how long a load waits for followers that all read nothing.
	loadAbandoned = 30 * time.Second
)

// filler runs a load's read, and encodes its rows.
type filler struct {
	load    *load
	task    wakeup.Task
	account *access.Account // of the follower that began the load
	format  Format
	read    *chainread.Read

	lane     *memlimit.Pool // nil unless it is reading the bucket
	admitted time.Time
	idle     time.Duration // since then

	chain        segment.Chain // of the last row
	absorbedTerm segment.Term  // for the tokens of its published rows, or 0 if that is unknown

	mu        sync.Mutex // because a timer publishes paced rows; it precedes the cache's lock
	filling   *page
	row       chainread.Row // a published one with its term; a local variable would be allocated for each row
	progress  chainread.Progress
	published time.Time
	timer     *time.Timer // nil unless rows are waiting for it
}

func (f *filler) cache() *Cache { return f.load.feed.cache }

func (f *filler) run(ctx context.Context, q chainread.Query) {
	wakeup.Yield(ctx)
	c := f.cache()
	q.Follow = &chainread.Follow{Owners: f.owners, Admit: f.admit, Passed: f.passed}
	view := c.reader.Newest()
	f.read = view.NewRead(q)
	var addErr error
	err := f.read.Run(ctx, func(row *chainread.Row) bool {
		addErr = f.add(ctx, row)
		return addErr == nil
	})
	if ctx.Err() != nil {
		addErr = errLoadStopped
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.publish()
	c.mu.Lock()
	defer c.mu.Unlock()
	f.load.end(cmp.Or(addErr, err))
}

func (f *filler) owners() chainread.Owners {
	f.cache().mu.Lock()
	defer f.cache().mu.Unlock()
	return f.load.owners
}

func (f *filler) admit(ctx context.Context, newRows bool) (release func(), _ error) {
	lane := f.cache().catchUps
	if newRows {
		lane = f.cache().tipLoads
	}
	if lane.Acquire(ctx, f.account, 1) != nil {
		return nil, errLoadStopped
	}
	f.lane, f.admitted, f.idle, f.absorbedTerm = lane, time.Now(), 0, 0
	return func() {
		f.lane = nil
		lane.Release(f.account, 1)
	}, nil
}

func (f *filler) add(ctx context.Context, row *chainread.Row) error {
	term, err := f.termOf(ctx, row)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	published := row.Term == 0
	p := f.filling
	isFull := len(p.data) >= PageBytes
	if len(p.rows) == 0 || isFull || p.chain != f.chain || p.term != term || p.published != published {
		if err := f.beginPage(ctx, term, published); err != nil {
			return err
		}
	}
	p = f.filling
	start := len(p.data)
	if published {
		f.row = chainread.Row{ShardRow: row.ShardRow, Term: term}
		row = &f.row
	}
	p.data = f.format.Append(p.data, row)
	p.rows = append(p.rows, pageRow{stream: row.Stream, seq: row.Seq, time: row.Time, start: start, end: len(p.data)})
	return nil
}

// termOf returns the term for a row's token. Published rows were absorbed before their read began, so no term
// that is newer than the one found here can fork before them.
func (f *filler) termOf(ctx context.Context, row *chainread.Row) (_ segment.Term, err error) {
	reader := f.cache().reader
	if row.Epoch != f.chain.Epoch {
		f.absorbedTerm = 0
		if f.chain, err = reader.ChainIn(ctx, f.load.feed.of, row.Epoch); err != nil {
			return 0, err
		}
	}
	if row.Term == 0 && f.absorbedTerm == 0 {
		f.absorbedTerm, err = reader.AbsorbedTerm(ctx, f.chain)
	}
	return cmp.Or(row.Term, f.absorbedTerm), err
}

// beginPage publishes the rows so far. It releases mu while it waits, when no timer is running.
func (f *filler) beginPage(ctx context.Context, term segment.Term, published bool) error {
	last := f.filling
	if len(last.rows) > 0 {
		f.progress.State, f.progress.Outage = chainread.Reading, nil
		f.publish()
	}
	p := f.filling
	p.chain, p.term, p.published, p.liveAt = f.chain, term, published, f.read.LiveAt()
	f.mu.Unlock()
	defer f.mu.Lock()
	isLongRead := len(last.data) >= PageBytes
	ahead := 0
	if isLongRead {
		ahead = last.size()
	}
	if !f.awaitDemand(ctx, p, ahead) {
		return errLoadStopped
	}
	if isLongRead {
		const spare = 16
		p.data, p.rows = make([]byte, 0, PageBytes+PageBytes/4), make([]pageRow, 0, len(last.rows)+len(last.rows)/spare)
	}
	return nil
}

// awaitDemand waits until a follower is at most ahead bytes before a page, and reports whether to continue.
func (f *filler) awaitDemand(ctx context.Context, p *page, ahead int) bool {
	pause := loadAbandoned
	if f.lane != nil {
		ahead, pause = loadAhead, LoadPatience
	}
	for began, idle := time.Now(), f.idle; time.Since(began) < loadAbandoned; f.idle = idle + time.Since(began) {
		if f.mustYield() {
			return false
		}
		f.cache().mu.Lock()
		isWanted := p.offset-f.load.wanted <= ahead
		f.cache().mu.Unlock()
		if isWanted {
			return true
		}
		select {
		case <-f.load.wake:
		case <-time.After(pause):
		case <-ctx.Done():
			return false
		}
		wakeup.Yield(ctx)
	}
	return false
}

// mustYield reports whether the read must make way for a queued one. Each load gets at least one page.
func (f *filler) mustYield() bool {
	if f.lane == nil || f.filling.offset == 0 || !f.lane.HasWaiters() {
		return false
	}
	return f.idle >= LoadPatience || time.Since(f.admitted) >= loadTime
}

// passed publishes an owner's rows at this process's pace. The owner counts all followers here as one, so it
// may send each row on its own. A timer ends the pause, because the read of the next row blocks.
func (f *filler) passed(at chainread.Progress) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.progress, f.row = at, chainread.Row{}
	var pause time.Duration
	if at.Source == chainread.FromOwner && at.State == chainread.Waiting && len(f.filling.rows) > 0 {
		pause = f.cache().reader.Pace.Pause(f.published)
	}
	if pause == 0 {
		f.publish()
		return
	}
	if f.timer == nil {
		f.timer = time.AfterFunc(pause, f.endPause)
	}
}

func (f *filler) endPause() {
	wakeup.Yield(f.task.Start(context.Background(), "pace"))
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.timer != nil {
		f.publish()
	}
}

// publish shows the followers the added rows and the progress. It requires mu.
func (f *filler) publish() {
	if f.timer != nil {
		f.timer.Stop()
		f.timer = nil
	}
	c, l, p := f.cache(), f.load, f.filling
	c.mu.Lock()
	defer c.mu.Unlock()
	hasRows := len(p.rows) > 0
	if hasRows {
		if f.progress.Next.Less(p.next()) {
			f.progress.Next, f.progress.Claim = p.next(), p.claim()
		}
		l.publish()
		f.filling, f.published = l.page, time.Now()
		f.chargeDeliveries()
	}
	if f.progress.State == chainread.Waiting && l.allFrom == nil {
		l.allFrom = new(f.progress.Next)
	}
	moved := f.progress.Next != l.at.Next || f.progress.Claim != l.at.Claim
	changed := f.progress.State != l.at.State || f.progress.Source != l.at.Source
	if l.at = f.progress; hasRows || moved || changed {
		l.reported = true
		l.notify()
	}
}

// chargeDeliveries requires both locks.
func (f *filler) chargeDeliveries() {
	deliveries := f.load.users
	if f.progress.Source == chainread.FromLog {
		deliveries-- // the log's watcher has counted one
	}
	if f.progress.Source != chainread.FromPolls {
		f.cache().reader.Pace.Charge(max(deliveries, 0))
	}
}
