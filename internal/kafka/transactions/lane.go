package transactions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

const (
	// maxBatch is how many requests share a write.
	maxBatch = 100
	// writeTime limits a write, which continues for the others if the client that began it disconnects.
	writeTime = 15 * time.Second
)

// turn is a lock that is held during I/O.
type turn chan struct{}

func (t turn) with(ctx context.Context, f func() error) error {
	select {
	case t <- struct{}{}:
		defer func() { <-t }()
		wakeup.Yield(ctx)
		return f()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// lane caches a lane's records. No response rests on the cache, or on a read, unless a conditional write confirms it.
type lane struct {
	id      txn.Lane
	crowded atomic.Bool // known has more than maxKnown entries

	mu    sync.Mutex
	queue []*request

	turn    turn // guards the rest
	log     broker.Log
	loaded  broker.Log // log, but kept when the cache is dropped
	written broker.Log // the last log with which a batch succeeded
	watch   watch
	head    txn.Head
	now, at time.Time     // the catalog's clock, and ours at that moment
	lag     time.Duration // how old that reading may have been
	known   map[string]*knownID
}

// knownID is what this process has last seen of a transactional ID, as confirmed by a write.
type knownID struct {
	txn.Producer
	current bool // as of lane.head
	vouched bool // the record was not unchecked

	connections connections
}

// request is a change of one transactional ID. If apply fails, it has left the batch consistent. It may
// be called again, and must not modify the slices and maps that p came with.
type request struct {
	id         string
	commits    bool
	producerID int64 // of a sender that commits
	apply      func(b *batch, p *txn.Producer) error

	done chan struct{} // closed once the results are set
	head txn.Head
	err  error
}

// batch is one attempt to write requests.
type batch struct {
	*txn.Update
	lane      *lane
	producers map[string]*txn.Producer
	pending   map[string]txn.Pending // by key, for the requests that commit
	shards    *shardStates           // nil unless one of those spans a failover
	pruned    map[string]bool        // the IDs of those whose producer's record was pruned
	committed []txn.Pending
	timedOut  []txn.Producer
	fenced    []fencing
	admitted  []*connections
}

// submit returns once the request has been written, by this goroutine or another.
func (c *Coordinator) submit(ctx context.Context, r *request) (err error) {
	if c.stopped.Load() {
		return ErrNotCoordinator
	}
	end := c.topics.Waits().Begin(r.id)
	defer func() { end(err) }()
	l := &c.lanes[txn.LaneOf(r.id)]
	r.done = make(chan struct{})
	l.mu.Lock()
	l.queue = append(l.queue, r)
	l.mu.Unlock()
	for !wakeup.Closed(r.done) {
		select {
		case <-r.done:
			wakeup.Yield(ctx)
		case l.turn <- struct{}{}:
			wakeup.Yield(ctx)
			if !wakeup.Closed(r.done) {
				c.serve(ctx, l, l.take())
			}
			<-l.turn
		case <-ctx.Done():
			l.mu.Lock()
			l.queue = slices.DeleteFunc(l.queue, func(other *request) bool { return other == r })
			l.mu.Unlock()
			return context.Cause(ctx)
		}
	}
	if r.err != nil {
		return r.err
	}
	return c.broker.Parts().Cuts.AwaitResumed(ctx, r.head)
}

// take dequeues at most one request of each ID.
func (l *lane) take() (taken []*request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var rest []*request
	for _, r := range l.queue {
		if len(taken) == maxBatch || slices.ContainsFunc(taken, func(other *request) bool { return other.id == r.id }) {
			rest = append(rest, r)
		} else {
			taken = append(taken, r)
		}
	}
	l.queue = rest
	return taken
}

// serve sets the results of requests. The turn is held.
func (c *Coordinator) serve(ctx context.Context, l *lane, requests []*request) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.broker.Delays().ForBoth(writeTime))
	defer cancel()
	err := c.write(ctx, l, requests)
	oneAtFault := len(requests) > 1 && chainread.IsAny(err, ErrTooLarge, txn.ErrUnreadable, groups.ErrGroupUnreadable)
	for _, r := range requests {
		if oneAtFault {
			err = c.write(ctx, l, []*request{r})
		}
		if r.head = l.head; err != nil {
			r.err = err
		}
		close(r.done)
	}
}

// write applies requests until the catalog confirms the result. After an error with an unknown outcome, the
// next write expects the same version of the head, so only one of the two takes effect. The turn is held.
func (c *Coordinator) write(ctx context.Context, l *lane, requests []*request) error {
	log, err := c.coordinates(ctx, l.id)
	if err != nil {
		return err
	}
	cached, attempts := l.log == log, 0
	mustRepeat := func(err error) bool { return txn.Outdated(err) || errors.Is(err, errUnconfirmed) }
	err = statetable.RetryPolicy{Attempts: txn.MaxConflicts, On: mustRepeat}.Run(ctx, func() (err error) {
		attempts++
		b := &batch{Update: txn.NewUpdate(c.broker.State(), l.head, l.clock(time.Now())), lane: l}
		b.Lag = l.lag
		if !cached {
			if b.Update, err = c.load(ctx, l, log); err != nil {
				return err
			}
		}
		err = c.attempt(ctx, b, requests, cached)
		switch {
		case err == nil:
			c.remember(ctx, b, log)
		case errors.Is(err, errUnconfirmed):
			cached = false
		default:
			// With offsets, a conflict is more likely with another writer's commit for the same group.
			cached = l.log == log && b.committed != nil && attempts%4 != 0
		}
		return err
	})
	if !mustRepeat(err) {
		return err
	}
	return fmt.Errorf("%w: other processes keep changing the same transactions or offsets; retry", broker.ErrBusy)
}

// errUnconfirmed means that the responses would rest on the cache alone.
var errUnconfirmed = errors.New("the lane must be read from the catalog")

// attempt applies requests and stores their changes. The conditional write also confirms a cached
// head, so only a batch without requests needs a head that was just read.
func (c *Coordinator) attempt(ctx context.Context, b *batch, requests []*request, cached bool) error {
	if err := c.apply(ctx, b, requests); err != nil {
		return err
	}
	if len(requests) > 0 {
		b.Confirm()
	}
	if b.NeedsWrite() {
		return c.store(ctx, b, groupTurnsOf(b.committed))
	}
	if cached {
		return errUnconfirmed
	}
	b.Head.Serial-- // nothing was written
	return nil
}

// clock converts a time to the catalog's clock.
func (l *lane) clock(t time.Time) time.Time { return l.now.Add(t.Sub(l.at)) }

// setClock takes a reading of the catalog's clock that was requested at a time.
func (l *lane) setClock(now, asked time.Time) {
	l.now, l.at, l.lag = now, time.Now(), time.Since(asked)
}

// load starts an update from the stored head.
func (c *Coordinator) load(ctx context.Context, l *lane, log broker.Log) (*txn.Update, error) {
	asked := time.Now()
	u, err := txn.ReadUpdate(ctx, c.broker.Catalog(), l.id)
	if err != nil {
		return nil, err
	}
	l.setClock(u.Now, asked)
	// A replaced owner must not apply a delayed request to a transaction that its successor has begun.
	row, err := c.broker.Catalog().Chain(ctx, log.Chain())
	switch {
	case err != nil:
		return nil, err
	case row.Closed || row.Term != log.Term():
		return nil, ErrNotCoordinator
	case u.Head.Version == 0 && !c.enabled.Load():
		return nil, txn.ErrProducerID
	}
	if l.head.Next != 0 && !u.Head.Rebuilt.Equal(l.head.Rebuilt) {
		clear(l.known) // the rebuild has dropped them
	}
	// After lost commits, another head can have the cached version.
	unchanged := u.Head.Version == l.head.Version && u.Head.Continues(&l.head)
	if !unchanged {
		l.log = broker.Log{}
		for _, k := range l.known {
			k.current = false
		}
	}
	if l.loaded != log { // another coordinator may have served requests that the database has lost
		for _, k := range l.known {
			k.vouched = false
		}
		l.loaded = log
		l.watchSince(u.Head.Takeover)
	}
	// SQLite's session does not show that a backup was restored while this process was stopped.
	firstLoad, alreadyJumped, inUse := l.head.Next == 0, u.Changed(), u.Head.IDs > 0
	if firstLoad && !alreadyJumped && inUse && !c.broker.Mirrors() {
		u.Jump(0)
	}
	return u, nil
}

func (c *Coordinator) apply(ctx context.Context, b *batch, requests []*request) (err error) {
	var ids, keys []string
	for _, r := range requests {
		ids = append(ids, r.id)
	}
	b.Resume()
	b.Slack = c.broker.Delays().ForCatalog(0)
	b.Attend(b.lane.written != b.lane.loaded)
	late := b.CountTime(*c.served.Load())
	for _, r := range late {
		ids = append(ids, r.ID)
	}
	if err := b.readProducers(ctx, c, ids); err != nil {
		return err
	}
	for _, r := range late {
		if p := b.producers[r.ID]; p.State == txn.Ongoing {
			b.timedOut = append(b.timedOut, *p)
			*p = b.Fence(*p, txn.TimedOut)
		}
	}
	if err := c.readLosses(ctx, b, requests); err != nil {
		return err
	}
	if err := c.readPruned(ctx, b, requests); err != nil {
		return err
	}
	for _, r := range requests {
		if r.commits {
			keys = append(keys, b.producers[r.id].PendingKeys()...)
		}
	}
	if b.pending, err = txn.ReadPending(ctx, c.broker.State(), keys...); err != nil {
		return err
	}
	for _, r := range requests {
		r.err = r.apply(b, b.producers[r.id])
	}
	return nil
}

// groupTurnsOf returns indexes of Coordinator.groupTurns, in the order in which they are taken.
func groupTurnsOf(offsets []txn.Pending) (turns []uint8) {
	for _, p := range offsets {
		turns = append(turns, uint8(xxhash.Sum64(p.Group)))
	}
	slices.Sort(turns)
	return slices.Compact(turns)
}

// store writes a batch with its offsets. Lanes take turns in a group, or most of their writes would conflict.
func (c *Coordinator) store(ctx context.Context, b *batch, turns []uint8) error {
	if len(turns) > 0 {
		return c.groupTurns[turns[0]].with(ctx, func() error { return c.store(ctx, b, turns[1:]) })
	}
	offsets, err := groups.ApplyPending(ctx, c.broker.State(), b.committed)
	if err != nil {
		return err
	}
	if b.Add(offsets...); !b.Fits() {
		return ErrTooLarge
	}
	asked := time.Now()
	if err := b.Write(ctx); err != nil {
		return err
	}
	b.lane.setClock(b.Now, asked)
	return nil
}

func (b *batch) readProducers(ctx context.Context, c *Coordinator, ids []string) error {
	known := b.lane.known
	missing := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return known[id] != nil && known[id].current })
	stored, err := txn.ReadProducers(ctx, c.broker.State(), missing...)
	if err != nil {
		return err
	}
	b.producers = map[string]*txn.Producer{}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		p, k := stored[id], known[id]
		b.producers[id] = &p
		changed := k == nil || k.Serial != p.Serial
		fencedElsewhere := p.FencedFor == txn.Operator || p.FencedFor == txn.NoCoordinator
		switch {
		case k != nil && k.current:
			p = k.Producer
		case k != nil && k.lostIn(&p, b.Now):
			if err := c.fenceLost(ctx, b, &p, k.Identity); err != nil {
				return err
			}
		case changed && fencedElsewhere: // by a process that may serve no metrics
			b.fenced = append(b.fenced, fencing{id, p.FencedFor})
		}
	}
	return nil
}

func (l *lane) entry(id string) *knownID {
	if l.known[id] == nil {
		l.known[id] = &knownID{}
	}
	return l.known[id]
}

// remember caches a batch that the catalog has confirmed.
func (c *Coordinator) remember(ctx context.Context, b *batch, log broker.Log) {
	l := b.lane
	if !b.Head.Continues(&l.head) || slices.ContainsFunc(l.head.Open, func(r txn.Running) bool { return b.Head.Ended(r.Number) }) {
		c.broker.Outcomes().Wake()
	}
	l.log, l.written, l.head = log, log, b.Head
	b.updateWatch()
	for _, used := range b.admitted {
		used.log = log
	}
	for id, p := range b.producers {
		if k := l.entry(id); p.Exists() {
			k.vouched = !b.unchecked(p)
			k.Producer, k.current = *p, true
		} else {
			delete(l.known, id)
		}
	}
	l.crowded.Store(len(l.known) > maxKnown)
	c.used.Store(true)
	txn.LogTimeouts(ctx, c.broker.Options().Logger, b.timedOut)
	for _, f := range b.fenced {
		c.reportFenced(ctx, f)
	}
}
