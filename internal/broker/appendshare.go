package broker

import (
	"context"
	"math"
	"runtime"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// A shard's log is mirrored in order, so a quiet caller waits for all bytes that precede its own. A heavy
// caller therefore has to wait before its rows enter the log. Two limits apply, and neither to a caller that is alone:
//
//   - While callers share a shard, they divide the mirror's capacity, so that no shard falls back to the bucket.
//     Each is sure of an equal share, and may use what the others leave.
//   - While a quiet caller is active, the heavy ones have only as much work in flight as appendWindow allows.

const (
	// activeFor is how long a caller counts as active after an append.
	activeFor = 10 * time.Second
	// measureEvery spaces the updates of the capacity and of the callers' loads.
	measureEvery = 100 * time.Millisecond
	// shareBurst is how much unused capacity can be saved up.
	shareBurst = 100 * time.Millisecond
	// maxShareDelay is below the clients' timeouts. A load that would wait longer is left to the bucket.
	maxShareDelay = 10 * time.Second
	// framingBytes is about what an append takes in the log besides its rows.
	framingBytes = 64

	// requestWork and appendWork are about the CPU time of a request, and of each of its appends.
	requestWork, appendWork = 120 * time.Microsecond, 8 * time.Microsecond

	// A heavy caller causes heavyLoad seconds of work per second, heavyShare of all, and quietFactor times another's.
	heavyLoad, heavyShare, quietFactor = 0.05, 0.25, 8
)

// anyShard represents the shards of a Kafka request, which are not known when it is admitted.
const anyShard = ^segment.Shard(0)

// appendLoad is one request's appends to a shard.
type appendLoad struct {
	by             *access.Account
	shard          segment.Shard
	appends, bytes int64
	ack            localtier.Ack
}

// appendShares divides a writer among its callers. The zero value is ready for use.
type appendShares struct {
	mu       sync.Mutex
	callers  map[*access.Account]*appender
	lastOn   map[segment.Shard]*appender
	sharedAt time.Time // when two callers last used the same shard
	paidAt   time.Time // of all callers' bytes, at the mirror's capacity
	window   *appendWindow

	measured     time.Time
	capacity     localtier.Capacity
	cores        time.Duration
	total, least float64 // of the callers' loads
}

// appender is an active caller.
type appender struct {
	seen   time.Time
	load   float64   // seconds of work, in about the last second
	paidAt time.Time // of its bytes, at an equal share of the capacity
	usual  usualLatency
}

// turn is what an appendLoad has to wait for.
type turn struct {
	delay time.Duration
	claim windowClaim   // of a heavy caller
	quiet *usualLatency // of a caller whose latency adjusts the window
}

// AdmitProduce waits until the caller may queue a Kafka request of that size. Call done once it is acknowledged.
func (s *Session) AdmitProduce(ctx context.Context, bytes int) (done func(), _ error) {
	if s.writer == nil {
		return func() {}, nil
	}
	return s.shares.await(ctx, appendLoad{by: s.Account(), shard: anyShard, appends: 1, bytes: int64(bytes)}, s.writer)
}

// awaitTurnOf is AdmitProduce for one request's appends to one shard: first, and those of others that indexes selects.
func (e *epoch) awaitTurnOf(ctx context.Context, first *Append, others []Append, indexes []int) (done func(), _ error) {
	if first.account == nil {
		return func() {}, nil
	}
	l := appendLoad{by: first.account, shard: e.ChainOf(first.Stream).Shard, appends: 1, bytes: first.bytes(), ack: first.Ack}
	for _, i := range indexes {
		l.appends, l.bytes = l.appends+1, l.bytes+others[i].bytes()
	}
	return e.shares.await(ctx, l, e.writer)
}

// capacitySource is the part of a Writer that appendShares uses.
type capacitySource interface{ Capacity() localtier.Capacity }

// await fails only if ctx ends.
func (s *appendShares) await(ctx context.Context, l appendLoad, writer capacitySource) (done func(), _ error) {
	if l.by == nil {
		return func() {}, nil
	}
	t := s.plan(l, writer)
	if t.delay > 0 {
		l.by.CountRefusal(access.Mirror)
		if err := wakeup.Wait(ctx, t.delay); err != nil {
			return nil, err
		}
	}
	if t.quiet != nil {
		began := time.Now()
		return func() { s.window.observe(t.quiet, time.Since(began)) }, nil
	}
	if t.claim.units == 0 {
		return func() {}, nil
	}
	if !s.window.inFlight.TryAcquire(l.by, t.claim.units) {
		if t.delay == 0 {
			l.by.CountRefusal(access.Mirror)
		}
		if err := s.window.inFlight.Acquire(ctx, l.by, t.claim.units); err != nil {
			return nil, err
		}
	}
	return s.window.hold(l.by, t.claim), nil
}

func (s *appendShares) plan(l appendLoad, writer capacitySource) (t turn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.measured) >= measureEvery {
		s.measure(now, writer.Capacity())
	}
	caller := s.enter(now, l)
	bytes := float64(l.bytes + l.appends*framingBytes)
	work := (requestWork+time.Duration(l.appends)*appendWork)/s.cores + timeFor(bytes, s.capacity.Speed)
	caller.load += work.Seconds()
	waitsForBucket := l.ack == localtier.AckShared || l.ack == localtier.AckDefault && s.capacity.Shared
	light := caller.load < heavyLoad || quietFactor*caller.load < s.total
	if light && work < minRoundTrip && !waitsForBucket {
		t.quiet = &caller.usual
	}
	if len(s.callers) == 1 {
		return t
	}
	if now.Sub(s.sharedAt) < activeFor && s.capacity.Sustained > 0 {
		t.delay = s.pace(now, caller, timeFor(bytes, s.capacity.Sustained))
	}
	heavy := caller.load > max(heavyLoad, heavyShare*s.total, quietFactor*s.least)
	if heavy && !waitsForBucket {
		t.claim = s.window.claim(now, work, s.capacity.RoundTrip)
	}
	return t
}

func timeFor(bytes, perSecond float64) time.Duration {
	return time.Duration(min(bytes/perSecond, maxShareDelay.Seconds()) * float64(time.Second))
}

// measure also forgets the callers that are no longer active.
func (s *appendShares) measure(now time.Time, capacity localtier.Capacity) {
	if s.callers == nil {
		s.callers, s.lastOn = map[*access.Account]*appender{}, map[segment.Shard]*appender{}
		s.window = newAppendWindow()
	}
	decay := math.Exp(-now.Sub(s.measured).Seconds())
	s.measured, s.capacity, s.cores = now, capacity, time.Duration(runtime.GOMAXPROCS(0))
	s.total, s.least = 0, math.Inf(1)
	for account, caller := range s.callers {
		if now.Sub(caller.seen) >= activeFor {
			delete(s.callers, account)
			continue
		}
		caller.load *= decay
		s.total, s.least = s.total+caller.load, min(s.least, caller.load)
	}
}

// enter makes a caller active, and notes whether it shares a shard.
func (s *appendShares) enter(now time.Time, l appendLoad) *appender {
	caller := s.callers[l.by]
	if caller == nil {
		caller = &appender{}
		s.callers[l.by], s.least = caller, 0
	}
	caller.seen = now
	isOther := func(last *appender) bool { return last != nil && last != caller && now.Sub(last.seen) < activeFor }
	if isOther(s.lastOn[l.shard]) || isOther(s.lastOn[anyShard]) || l.shard == anyShard && len(s.callers) > 1 {
		s.sharedAt = now
	}
	s.lastOn[l.shard] = caller
	return caller
}

// pace charges the mirror's time to a caller, and returns how long it waits for earlier charges: until
// either its equal share or the whole capacity has paid for them.
func (s *appendShares) pace(now time.Time, caller *appender, cost time.Duration) time.Duration {
	own, all := max(caller.paidAt.Sub(now), -shareBurst), max(s.paidAt.Sub(now), -shareBurst)
	start := min(own, max(all, 0), maxShareDelay)
	caller.paidAt = now.Add(start + cost*time.Duration(len(s.callers)))
	s.paidAt = now.Add(min(all, maxShareDelay) + cost)
	return max(start, 0)
}
