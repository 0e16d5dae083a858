package witness

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// chainsAtOnce bounds the concurrent chain checks.
const chainsAtOnce = 32

// Monitor keeps checking a whole catalog. It compares each chain with the bucket once, and again
// only if its row moves backwards or a probe finds a slot after it (frozen.go), so its idle
// cost does not depend on the number of shards. It only reads, and is safe for concurrent use.
type Monitor struct {
	*Witness
	cat     catalog.Catalog
	chains  catalog.Catalog // cat, for the checks that run together
	classes objstore.Classes

	// Lag is how long the catalog gets to catch up before it is called stale, if it may be a
	// standby. It also makes a Guard probe the chains that are read. Set it before the first check.
	Lag time.Duration
	// Standby is nil, or reports whether the catalog is known to be a standby. A primary that
	// advances behind the bucket is replaying lost slots, and must not be read yet.
	Standby func(context.Context) bool

	scanning turn
	verified map[segment.Chain]segment.Head // the cursors last seen; guarded by scanning

	ends   endWatch
	epochs atomic.Pointer[[]catalog.Topology] // see firstBucket

	// catchUps counts the times that the catalog was behind the bucket and then advanced. It leaves
	// out a standby, whose reads may lag.
	catchUps atomic.Int64

	reporting sync.Mutex
	reported  map[segment.Chain]segment.Head // see Report

	stale    errorCell // the next conclusive scan replaces it
	declared errorCell // see Declare

	verdict    sync.Mutex
	incomplete error
	pending    map[segment.Chain]*pendingSlot
}

// NewMonitor returns a monitor that has checked nothing yet.
func NewMonitor(cat catalog.Catalog, classes objstore.Classes) *Monitor {
	m := &Monitor{
		Witness: New(cat, classes), cat: cat, chains: cat, classes: classes, scanning: make(turn, 1),
		verified: map[segment.Chain]segment.Head{}, pending: map[segment.Chain]*pendingSlot{},
	}
	m.process = m
	return m
}

// Verify checks a whole catalog once, and also fails if a chain has several unregistered slots.
func Verify(ctx context.Context, cat catalog.Catalog, classes objstore.Classes) error {
	m := NewMonitor(cat, classes)
	if err := m.Scan(ctx, time.Now()); err != nil {
		return err
	}
	for _, p := range m.pendingFor(subject{}) {
		if p.firsts == nil {
			return p.err()
		}
	}
	return m.Err()
}

// Err is Stale for readers, who must also fail while slots are waiting to be replayed.
func (m *Monitor) Err() error {
	m.verdict.Lock()
	defer m.verdict.Unlock()
	return cmp.Or(m.Stale(), m.incomplete)
}

// Scan polls the witness and all chains. A scan that cannot complete keeps the previous verdict.
func (m *Monitor) Scan(ctx context.Context, now time.Time) error {
	return m.scan(ctx, now, func(segment.Chain) bool { return true })
}

func (m *Monitor) scan(ctx context.Context, now time.Time, wanted func(segment.Chain) bool) (err error) {
	if err := m.scanning.take(ctx); err != nil {
		return err
	}
	defer m.scanning.release()
	var tails []Tail
	if err = m.pollWitness(ctx, now); err == nil {
		tails, err = m.scanChains(ctx, wanted)
	}
	m.verdict.Lock()
	defer m.verdict.Unlock()
	conclusive := err == nil || IsStale(err)
	if conclusive {
		m.stale.set(err)
		m.incomplete = nil
	}
	for _, t := range tails {
		m.incomplete = cmp.Or(m.incomplete, t.Incomplete())
	}
	return err
}

func cursors(r *catalog.ChainRow) segment.Head {
	return segment.Head{Epoch: r.Epoch, Shard: r.Shard, Term: r.Term, AbsorbedEnd: r.AbsorbedEnd, WatermarkSeq: r.WatermarkSeq, Condemned: r.Condemned}
}

func (m *Monitor) scanChains(ctx context.Context, wanted func(segment.Chain) bool) ([]Tail, error) {
	for c, seen := range m.takeReports() {
		if _, ok := m.verified[c]; !ok && m.Err() == nil {
			m.verified[c] = seen
		}
	}
	rows, err := m.cat.Chains(ctx)
	if err != nil {
		return nil, err
	}
	var due []segment.Chain
	for i := range rows {
		row := &rows[i]
		m.noteRegistered(row)
		if m.ends.observe(row, time.Now()) {
			delete(m.verified, row.Chain)
		}
		seen, verified := m.verified[row.Chain]
		stillValid := verified && catalog.CheckHead(seen, *row) == nil // no cursor has moved backwards
		if stillValid {
			m.verified[row.Chain] = cursors(row)
			continue
		}
		delete(m.verified, row.Chain)
		if wanted(row.Chain) {
			due = append(due, row.Chain)
		}
	}
	if len(due) == 0 {
		return nil, nil
	}
	epochs, err := m.cat.Topologies(ctx)
	if err != nil {
		return nil, err
	}
	var tails []Tail
	for batch := range slices.Chunk(due, chainsAtOnce) {
		got, err := m.checkChains(ctx, epochs, batch)
		if tails = append(tails, got...); err != nil {
			return tails, err
		}
	}
	return tails, nil
}

func (m *Monitor) checkChains(ctx context.Context, epochs []catalog.Topology, chains []segment.Chain) ([]Tail, error) {
	tails, errs := make([]Tail, len(chains)), make([]error, len(chains))
	var wg sync.WaitGroup
	for i, c := range chains {
		wg.Go(func() { tails[i], errs[i] = m.checkChain(ctx, epochs, c) })
	}
	wg.Wait()
	for i, c := range chains {
		if errs[i] == nil && tails[i].Incomplete() == nil {
			m.verified[c] = cursors(&tails[i].Row)
			m.notePending(&tails[i], catalog.EpochIn(epochs, c.Epoch).Shards)
			m.ends.checked(&tails[i].Row, time.Now())
		}
	}
	if i := slices.IndexFunc(errs, IsStale); i >= 0 {
		return tails, errs[i]
	}
	return tails, cmp.Or(errs...)
}

func (m *Monitor) storesOf(epochs []catalog.Topology, c segment.Chain) (objstore.Set, error) {
	epoch := catalog.EpochIn(epochs, c.Epoch)
	if epoch == nil {
		return nil, catalog.NoTopology(c.Epoch)
	}
	return m.classes.Set(string(epoch.Class))
}

// checkChain compares a chain with the bucket. A catalog that lags gets m.Lag to advance, because it
// may be a healthy standby.
func (m *Monitor) checkChain(ctx context.Context, epochs []catalog.Topology, c segment.Chain) (Tail, error) {
	set, err := m.storesOf(epochs, c)
	if err != nil {
		return Tail{}, err
	}
	for end := time.Now().Add(m.Lag); ; {
		tail, err := CheckChain(ctx, m.chains, set.First(), c, set[1:]...)
		mayBeStandby := tail.Unregistered > 1 && m.Lag > 0 && m.Standby != nil && m.Standby(ctx)
		lagging := IsStale(err) || tail.Incomplete() != nil || mayBeStandby
		if !lagging {
			return tail, err
		}
		advanced := func() bool {
			row, err := m.cat.Chain(ctx, c)
			return err == nil && catalog.CheckHead(cursors(&row), tail.Row) != nil
		}
		if !m.await(ctx, time.Until(end), advanced) {
			tail.frozenStandby = mayBeStandby
			return tail, err
		}
		if m.Standby != nil && m.Standby(ctx) {
			tail, err = CheckChain(ctx, m.cat, set.First(), c, set[1:]...)
			return Tail{Row: tail.Row}, err // a standby that advances may stay a few slots behind
		}
	}
}

// pollWitness is Poll, except that a standby gets m.Lag to reach the bucket's mark.
func (m *Monitor) pollWitness(ctx context.Context, now time.Time) error {
	err := m.Poll(ctx, now)
	if !IsStale(err) {
		return err
	}
	caughtUp := func() bool {
		_, err := m.readRecord(ctx, m.lastPublished().Mark)
		return err == nil
	}
	if m.await(ctx, m.Lag, caughtUp) {
		return nil
	}
	return err
}

// await reports whether a catalog that was healthy so far catches up in time.
func (m *Monitor) await(ctx context.Context, limit time.Duration, caughtUp func() bool) bool {
	end := time.Now().Add(limit)
	for m.Err() == nil && time.Now().Before(end) {
		if wakeup.Wait(ctx, m.Lag/30) != nil {
			return false
		}
		if !caughtUp() {
			continue
		}
		if m.Standby == nil || !m.Standby(ctx) {
			m.catchUps.Add(1)
		}
		return true
	}
	return false
}
