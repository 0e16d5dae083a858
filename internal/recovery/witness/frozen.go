package witness

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// A paused standby or a former primary looks like an idle deployment, because registering a slot
// does not advance the mark. So a process that only reads probes the bucket for the next slot of
// each chain that is being read and has not advanced.

const (
	// probeAfter leaves time for Lag and registerTime within a minute. One idle chain then costs
	// three cents per month on S3.
	probeAfter = 40 * time.Second
	// probeEvery and probeBurst limit a process to $0.52 per month, however many chains it reads.
	probeEvery = 2 * time.Second
	probeBurst = 16
	// probePatience is short, because a probe that fails is followed by a full check.
	probePatience = 2 * time.Second
)

// chainEnd is what is known about the end of one open chain.
type chainEnd struct {
	chain    segment.Chain
	next     segment.ID
	seen     time.Time // when the catalog last returned next
	current  time.Time // when next was last known to be the end
	read     time.Time // when it was last read by name
	advanced bool      // since the last probe
	behind   bool      // a probe found the next slot, so the chain needs a full check
}

// endWatch chooses the chains to probe. The zero value is ready to use.
type endWatch struct {
	mu     sync.Mutex
	ends   map[segment.Chain]*chainEnd
	budget time.Time // a probe is allowed if this is not in the future
}

// observe records a row of the catalog, and reports whether a probe has contradicted it.
func (w *endWatch) observe(row *catalog.ChainRow, now time.Time) (behind bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	e := w.ends[row.Chain]
	if e == nil {
		return false
	}
	if row.Closed {
		delete(w.ends, row.Chain)
	}
	if row.AbsorbedEnd > e.next {
		e.current, e.advanced = e.seen, true // it advanced at some time after that
	}
	behind, e.behind = e.behind, false
	e.next, e.seen = row.AbsorbedEnd, now
	return behind
}

// checked records a full check of a chain.
func (w *endWatch) checked(row *catalog.ChainRow, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ends == nil {
		w.ends = map[segment.Chain]*chainEnd{}
	}
	if !row.Closed {
		w.ends[row.Chain] = &chainEnd{chain: row.Chain, next: row.AbsorbedEnd, seen: now, current: now}
	}
}

// due returns the chains to probe before a read, which may include those of other recent reads.
func (w *endWatch) due(read subject, epochs []catalog.Topology, now time.Time) (probes []chainEnd) {
	w.mu.Lock()
	defer w.mu.Unlock()
	overdue := func(e *chainEnd) bool { return now.Sub(e.current) >= probeAfter }
	all := read == subject{}
	needed := all
	for _, c := range read.chains(epochs) {
		if e := w.ends[c]; e != nil {
			e.read, needed = now, needed || overdue(e)
		}
	}
	if !needed || w.budget.After(now) {
		return nil
	}
	beingRead := func(e *chainEnd) bool { return now.Sub(e.read) < probeEvery }
	var waiting []*chainEnd
	for _, e := range w.ends {
		wanted := all || beingRead(e)
		if wanted && overdue(e) {
			waiting = append(waiting, e)
		}
	}
	// A chain that was active when the catalog stopped is the most likely to have a new slot.
	slices.SortFunc(waiting, func(a, b *chainEnd) int {
		return cmp.Or(trueFirst(a.advanced, b.advanced), trueFirst(beingRead(a), beingRead(b)), a.current.Compare(b.current))
	})
	if full := now.Add(-(probeBurst - 1) * probeEvery); w.budget.Before(full) {
		w.budget = full
	}
	for _, e := range waiting {
		if w.budget.After(now) {
			break
		}
		w.budget, e.current, e.advanced = w.budget.Add(probeEvery), now, false
		probes = append(probes, *e)
	}
	return probes
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// contradict makes the next scan check a chain in full, which costs three more GETs.
func (w *endWatch) contradict(c segment.Chain) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if e := w.ends[c]; e != nil {
		e.behind, w.budget = true, w.budget.Add(3*probeEvery)
	}
}

// probeEnds runs the probes that are due, and a scan if one finds a slot. It follows admit.
func (g *Guard) probeEnds(ctx context.Context, read subject) error {
	s := g.scope.Load()
	if g.Lag == 0 || s.failed {
		return nil
	}
	var found atomic.Bool
	var probing sync.WaitGroup
	for _, end := range g.ends.due(read, s.epochs, time.Now()) {
		probing.Go(func() {
			if g.mayHaveNextSlot(ctx, s.epochs, &end) {
				g.ends.contradict(end.chain)
				found.Store(true)
			}
		})
	}
	if probing.Wait(); !found.Load() {
		return nil
	}
	if err := g.refreshing.take(ctx); err != nil {
		return err
	}
	defer g.refreshing.release()
	if err := g.refresh(ctx, read); err != nil {
		return err
	}
	return g.Err()
}

// mayHaveNextSlot costs one GET. It reports true after an error, which the full check handles.
func (g *Guard) mayHaveNextSlot(ctx context.Context, epochs []catalog.Topology, end *chainEnd) bool {
	set, err := g.storesOf(epochs, end.chain)
	if err != nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, probePatience)
	defer cancel()
	slot, err := readSlot(ctx, set.First(), end.chain, end.next)
	return slot != nil || err != nil
}
