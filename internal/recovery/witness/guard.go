package witness

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// scanEvery is the pace of Run. Reads rely on a scan only for trustFor, which is less than a
	// restore or a failover takes. A catalog that pauses for that long may have had one.
	scanEvery = 2 * time.Second
	trustFor  = 500 * time.Millisecond
	// patience bounds a check that cannot complete. Reads then proceed, because a replica
	// bucket or the cache may serve them, and are not delayed again for retryAfter.
	patience   = 5 * time.Second
	retryAfter = 30 * time.Second
	// stallPatience lets a read outlast a busy database that is slow to open the connections for a check.
	stallPatience = 4 * patience
	// readAttempts bounds how often a read is made because a check found that it may have missed rows.
	readAttempts = 3
)

// Guard makes reads fail while the catalog is stale. It checks only the chains that are read.
type Guard struct {
	*Monitor
	raw catalog.Catalog
	log *slog.Logger

	refreshing  turn
	scope       atomic.Pointer[scope]
	interrupted atomic.Bool // the catalog failed or paused since the last scan
	rechecked   time.Time   // when that last made all chains due; guarded by refreshing

	incarnations func() int64 // see WatchIncarnations
	scanned      atomic.Int64 // its value before the last scan that finished
}

// scope is what the last scan covered. It is immutable.
type scope struct {
	all    bool
	chains map[segment.Chain]bool
	epochs []catalog.Topology
	began  time.Time // zero unless the scan was completed
	until  time.Time
	failed bool
}

// subject is what a read depends on: a stream, a chain or, if zero, everything.
type subject struct {
	stream string
	to     segment.Pos // the end of a read of the stream, if it has one
	chain  segment.Chain
}

// readingKey is a context value because any of the catalog calls of a read can reach the guard, through
// the wrappers in between. Without it, a lookup of streams checks all chains, and one of a chain or its terms none.
type readingKey struct{}

// Reading tells a Guard that lookups of streams, chains and terms made with the returned context
// serve a read of one chain. It checks that chain and no other.
func Reading(ctx context.Context, c segment.Chain) context.Context {
	return context.WithValue(ctx, readingKey{}, c)
}

func (s subject) chains(epochs []catalog.Topology) []segment.Chain {
	if s.stream == "" {
		return []segment.Chain{s.chain}
	}
	chains := make([]segment.Chain, len(epochs))
	for i := range epochs {
		chains[i] = segment.Chain{Epoch: epochs[i].Epoch, Shard: segment.ShardOf(s.stream, epochs[i].Shards)}
	}
	return chains
}

func (s *scope) has(c segment.Chain) bool { return s.all || s.chains[c] }

func (s *scope) covers(read subject) bool {
	if s.all || s.failed {
		return true
	}
	for _, c := range read.chains(s.epochs) {
		if !s.chains[c] {
			return false
		}
	}
	return true
}

// NewGuard returns a guard that logs its warnings to log.
func NewGuard(cat catalog.Catalog, classes objstore.Classes, log *slog.Logger) *Guard {
	g := &Guard{Monitor: NewMonitor(cat, classes), raw: cat, log: log, refreshing: make(turn, 1)}
	g.scope.Store(&scope{chains: map[segment.Chain]bool{}})
	g.WatchIncarnations(func() int64 { return 0 })
	return g
}

// WatchIncarnations treats every rise of count as an interruption. A pause alone does not reveal every
// restore, because the driver can wait it out in a call that is not guarded. Call it before the first check.
func (g *Guard) WatchIncarnations(count func() int64) {
	g.incarnations = count
	g.scanned.Store(count())
}

// replaced reports whether the driver has reached a database that no scan has checked.
func (g *Guard) replaced() bool { return g.incarnations() != g.scanned.Load() }

// Start compares the witness once, and fails only if the catalog is stale.
func (g *Guard) Start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, g.delays().ForBoth(patience))
	defer cancel()
	err := g.pollWitness(ctx, time.Now())
	if IsStale(err) {
		return err
	}
	if err != nil && catalog.KindOf(err) == nil {
		g.failOpen(&scope{chains: map[segment.Chain]bool{}}, err)
	}
	return nil
}

// Catalog returns the catalog with its stream lookups, read plans and status guarded.
func (g *Guard) Catalog() catalog.Catalog {
	return verbs.Around(g.raw, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		var read subject
		switch v.Name {
		case "Plan", "Stream", "ChainRefs":
			switch about := v.About[0].(type) {
			case catalog.PlanRequest:
				read.stream, read.to = about.Stream, about.To
			case string:
				read.stream = about
			case segment.Chain:
				read.chain = about
			}
		case "PlanStreams":
			requests, _ := v.About[0].([]catalog.PlanRequest)
			reads := make([]subject, len(requests))
			for i, r := range requests {
				reads[i] = subject{stream: r.Stream, to: r.To}
			}
			return g.guarded(ctx, do, true, reads...)
		case "Streams", "FindStreams":
			read.chain, _ = ctx.Value(readingKey{}).(segment.Chain)
		case "Chain", "Terms": // a stale catalog would hide new rows, or call a valid token invalid
			var reading bool
			if read.chain, reading = ctx.Value(readingKey{}).(segment.Chain); !reading {
				return do(ctx) // writers need both while they replay slots
			}
		case "Status":
		default:
			return do(ctx)
		}
		// Status must work in any state. FindStreams of all chains serves only to look up trims.
		looksUpTrims := v.Name == "FindStreams" && read == subject{}
		needsRows := v.Name != "Status" && !looksUpTrims
		return g.guarded(ctx, do, needsRows, read)
	})
}

// guarded makes a catalog call that depends on some subjects.
func (g *Guard) guarded(ctx context.Context, do func(context.Context) error, needsRows bool, reads ...subject) error {
	needsRows = needsRows && ctx.Value(registeredKey{}) == nil
	for attempt := 1; ; attempt++ {
		before := g.incarnations()
		if err := g.admitAll(ctx, needsRows, reads); err != nil {
			return err
		}
		generation, catchUps := g.generation.Load(), g.catchUps.Load()
		replacedSince := func() bool {
			return g.incarnations() != before || g.generation.Load() != generation || g.catchUps.Load() != catchUps
		}
		err := g.timed(func() error { return do(ctx) })
		interrupted := g.interrupted.Load() || replacedSince()
		if !interrupted || errors.Is(err, catalog.ErrUnavailable) {
			return err
		}
		// The driver may have waited out a restore and read the restored catalog.
		var pending []*pendingSlot
		returned := time.Now()
		for _, read := range reads {
			if err := g.admit(ctx, read, returned); err != nil {
				return err
			}
			if needsRows && len(pending) == 0 {
				pending = g.pendingFor(read)
			}
		}
		// The catalog is current now, but it may have been rebuilt or have caught up since the call.
		// With a pending slot it is more often only slow, and a running writer is about to register that slot.
		if len(pending) == 0 && !replacedSince() {
			return err
		}
		if attempt < readAttempts {
			continue
		}
		if len(pending) > 0 {
			return pending[0].err()
		}
		return errKeptChanging
	}
}

var errKeptChanging = fmt.Errorf("%w: the catalog restarted, was replaced or was behind the bucket during each attempt to read it; try again", catalog.ErrUnavailable)

// admitAll precedes a catalog call. If it needs rows, it waits until those in the bucket are registered.
func (g *Guard) admitAll(ctx context.Context, needsRows bool, reads []subject) error {
	arrived := time.Now()
	for _, read := range reads {
		if err := g.admit(ctx, read, arrived); err != nil {
			return err
		}
		if !needsRows {
			continue
		}
		if err := g.probeEnds(ctx, read); err != nil {
			return err
		}
		if err := g.awaitSlots(ctx, read); err != nil {
			return err
		}
	}
	return nil
}

// timed makes a catalog call and notes whether the catalog was interrupted.
func (g *Guard) timed(call func() error) error {
	start, limit := time.Now(), g.trustTime()
	err := call()
	paused := time.Since(start) > limit
	unreachable := errors.Is(err, catalog.ErrUnavailable) && !errors.Is(err, context.Canceled)
	if paused || unreachable {
		g.interrupted.Store(true)
	}
	return err
}

// Run scans all chains until ctx ends, so that Err stays current while idle.
func (g *Guard) Run(ctx context.Context) {
	reported := false
	wakeup.Poll{Every: scanEvery, AtOnce: true}.Repeat(ctx, func() {
		if g.refreshing.take(ctx) != nil {
			return
		}
		_ = g.refresh(ctx, subject{}) // the readiness probe reports an outage
		g.refreshing.release()
		err := g.Err()
		if err != nil && !reported {
			g.log.Error("the catalog is stale; reads are rejected", "error", err)
		}
		reported = err != nil
	})
}

// current reports whether a read may rely on the last scan. It may not after an interruption, which
// can have been a restore or a failover.
func (g *Guard) current(read subject) bool {
	s := g.scope.Load()
	if g.replaced() || g.Err() != nil || g.interrupted.Load() {
		return false
	}
	recent := time.Now().Before(s.until)
	return recent && s.covers(read)
}

// scannedAfter reports whether a scan that began after a time has cleared a read. With a slow catalog
// many calls look like an interruption, and each waiting read would otherwise make its own scan.
func (g *Guard) scannedAfter(read subject, at time.Time) bool {
	s := g.scope.Load()
	return s.began.After(at) && s.covers(read) && !g.replaced() && g.Err() == nil
}

// admit fails a read if the catalog has lost commits. It scans first, unless the last scan is current.
func (g *Guard) admit(ctx context.Context, read subject, since time.Time) error {
	if g.current(read) || g.scannedAfter(read, since) {
		return nil
	}
	if err := g.refreshing.take(ctx); err != nil {
		return err
	}
	defer g.refreshing.release()
	if !g.current(read) && !g.scannedAfter(read, since) {
		if err := g.refreshForRead(ctx, read, since); err != nil {
			return err
		}
	}
	return g.Err()
}

// scanTimeoutError means that a scan ran out of time in a catalog call, although the catalog had just responded.
type scanTimeoutError struct{ error }

func (e scanTimeoutError) Unwrap() error { return e.error }

// refreshForRead repeats a scan that timed out, until the read has waited for stallPatience.
func (g *Guard) refreshForRead(ctx context.Context, read subject, since time.Time) error {
	for {
		err := g.refresh(ctx, read)
		if _, timedOut := errors.AsType[scanTimeoutError](err); !timedOut || time.Since(since) >= stallPatience {
			return err
		}
	}
}

// refresh adds the subject to the scope and scans. It fails if the catalog cannot be read. The
// caller holds g.refreshing.
func (g *Guard) refresh(ctx context.Context, read subject) error {
	old, began := g.scope.Load(), time.Now()
	s := &scope{all: old.all || read == subject{}, chains: maps.Clone(old.chains)}
	if err := g.timed(func() (err error) {
		s.epochs, err = g.cat.Topologies(ctx)
		return err
	}); err != nil && !IsStale(err) {
		g.interrupted.Store(true)
		return err
	}
	if s.epochs != nil {
		g.epochs.Store(&s.epochs)
	}
	for _, c := range read.chains(s.epochs) {
		s.chains[c] = true
	}
	scanning := g.incarnations()
	if g.interrupted.Load() || g.replaced() {
		g.distrust(old)
	} else if g.trustTime() > trustFor {
		g.rereadWitness() // a short pause would have gone unnoticed
	}
	bounded, cancel := context.WithTimeout(ctx, g.delays().ForBoth(patience))
	defer cancel()
	switch err := g.scan(bounded, time.Now(), s.has); {
	case err == nil, IsStale(err):
		s.began, s.until = began, time.Now().Add(g.trustTime())
		g.scope.Store(s)
	case ctx.Err() != nil:
		return err
	case errors.Is(err, catalog.ErrUnavailable):
		g.interrupted.Store(true)
		if bounded.Err() != nil {
			return scanTimeoutError{err}
		}
		return err
	default:
		g.failOpen(s, err)
	}
	g.scanned.Store(scanning)
	return nil
}

// distrust makes reads wait for a scan that reads the witness and, at most once per retryAfter,
// every chain again.
func (g *Guard) distrust(old *scope) {
	g.scope.Store(&scope{all: old.all, chains: old.chains, failed: old.failed})
	g.interrupted.Store(false)
	g.rereadWitness()
	if time.Since(g.rechecked) > retryAfter {
		g.rechecked = time.Now()
		g.scanning <- struct{}{}
		clear(g.verified)
		g.takeReports()
		g.scanning.release()
	}
}

// rereadWitness makes the next scan compare the catalog with the bucket's witness.
func (g *Guard) rereadWitness() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.checked = time.Time{}
}

// failOpen lets reads proceed although the bucket could not be checked.
func (g *Guard) failOpen(s *scope, cause error) {
	s.failed, s.until = true, time.Now().Add(retryAfter)
	if !g.scope.Swap(s).failed {
		g.log.Warn("cannot verify that the catalog is current; reads continue", "error", cause)
	}
}
