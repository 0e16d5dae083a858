package topics

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// Every source of a fetch yields all rows, and each part decides what to emit. Aborted rows count
// against its limit like others, so crossing a long run of them takes many fetches of the usual cost.

// isolation is what a fetchPart knows about transactions.
type isolation struct {
	stable   int64      // the last stable offset, or -1
	oldest   txn.Number // the open transaction there, or zero
	outcomes *txn.View  // nil unless the fetch is committed, and the partition known to have transactions

	last   uint64 // the transaction of the last admitted record
	hide   bool   // that one is aborted
	hidden int    // records that are in Count, but were not emitted
	resume int64  // see Fetched

	// These describe the last read.
	held      bool // it met a record that is not stable
	surprised bool // it met a transaction that needs a query
}

// admits reports whether the part may take its next record. add must follow.
func (p *fetchPart) admits(r *topic.Record) bool {
	return !p.req.Committed || r.Offset < p.stable && r.Transaction == p.last || p.decide(r)
}

func (p *fetchPart) decide(r *topic.Record) bool {
	switch n := txn.Number(r.Transaction); {
	case r.Offset >= p.stable:
		p.held = true
		return false
	case n != 0 && p.outcomes == nil:
		p.open.transactional.Store(true)
	case n != 0 && p.outcomes.Of(n) == txn.Open: // as after the database has lost its last commits
		p.open.noteBegin(r)
	default:
		p.last, p.hide = r.Transaction, n != 0 && p.outcomes.Of(n).Hidden()
		return true
	}
	p.surprised = true
	return false
}

// take emits an admitted record, unless it is aborted.
func (p *fetchPart) take(r *topic.Record, size int) {
	if p.advance(r, size); p.hide {
		p.hidden, p.resume = p.hidden+recordsIn(r), p.offset
		return
	}
	p.resume = 0
	p.req.Emit(p.index, r)
}

// readable returns the offset at which the part must stop.
func (p *fetchPart) readable() int64 {
	if p.req.Committed {
		return p.stable
	}
	return p.End
}

// readIsolated is read at the fetch's isolation level.
func (f *fetch) readIsolated(ctx context.Context, p *fetchPart) (err error) {
	for range 3 {
		p.oldest, p.held, p.surprised = 0, false, false
		if err = f.read(ctx, p); err != nil || !p.surprised {
			break
		}
	}
	switch {
	case !f.req.Committed || p.stable < 0 || p.open.closed.Load(): // the next fetch opens it again
	case p.offset >= p.stable:
		p.More = false
	case p.held && p.Count == 0 && p.fits(markerAllowance-batchAllowance): // only a gap is stable
		p.resume, p.bytes = p.stable, markerAllowance
	}
	return err
}

// isolate sets a part's last stable offset, and reports whether it may read.
func (f *fetch) isolate(ctx context.Context, p *fetchPart, v *partitionView) (bool, error) {
	st, err := f.stabilityOf(ctx, p.open, v, f)
	if f.req.Committed && (err != nil || st.search != nil) {
		f.delayed = f.delayed || err == nil
		return false, err
	}
	if p.stable = st.offset; len(st.open) > 0 {
		p.oldest = txn.Number(st.open[0].Transaction)
	}
	switch {
	case !f.req.Committed || p.offset >= v.end.Next:
	case p.offset >= p.stable:
		return false, nil
	case p.open.transactional.Load():
		if err := f.recentOutcomes(ctx, outcomeAge); err != nil {
			return false, err
		}
		p.outcomes = f.broker.Outcomes().Cached()
	}
	return true, nil
}

// blocked reports whether a transaction keeps a part from reading, so that others must not wait for it.
func (f *fetch) blocked(ctx context.Context, p *fetchPart) bool {
	if !f.req.Committed || !p.open.transactional.Load() || !p.open.endLoaded() {
		return false
	}
	v, err := p.open.view(ctx)
	if err != nil {
		return true
	}
	st, err := f.stabilityOf(ctx, p.open, &v, f)
	return err != nil || st.search != nil || p.offset >= st.offset
}

func (f *fetch) listOpen(ctx context.Context, log broker.Log) error {
	if f.hasListed(log) {
		return nil
	} else if !f.req.Committed {
		return errNotYet
	}
	return f.query(ctx, func(ctx context.Context) error { return f.Service.listOpen(ctx, log) })
}

func (f *fetch) refresh(ctx context.Context) error {
	if f.req.Committed {
		return f.recentOutcomes(ctx, f.outcomePoll())
	}
	return f.recentOutcomes(ctx, outcomeAge)
}

func (f *fetch) outcomePoll() time.Duration { return max(txn.PollEvery, f.broker.Outcomes().Poll) }

// recentOutcomes makes at most one query for each age in a round.
func (f *fetch) recentOutcomes(ctx context.Context, age time.Duration) error {
	if f.outcomesAge != 0 && f.outcomesAge <= age {
		return f.outcomesErr
	}
	f.outcomesAge = age
	return f.query(ctx, func(ctx context.Context) error {
		_, err := f.broker.Outcomes().Recent(ctx, age)
		return err
	})
}

// query stops asking about transactions after the fetch's first failure.
func (f *fetch) query(ctx context.Context, run func(context.Context) error) error {
	if f.outcomesErr == nil {
		patience := readPatience
		if f.req.Committed {
			patience = f.broker.Delays().ForCatalog(catalogPatience)
		}
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		f.outcomesErr = run(ctx)
	}
	return f.outcomesErr
}

// awaited returns the transactions whose end would give the fetch more to read.
func (f *fetch) awaited() (numbers []txn.Number) {
	for _, p := range f.parts {
		if f.req.Committed && p.Err == nil && p.oldest != 0 && p.offset < p.End {
			numbers = append(numbers, p.oldest)
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// anyEnded also reports true after an error, which the next round returns.
func (f *fetch) anyEnded(ctx context.Context, numbers []txn.Number) bool {
	f.outcomesAge = 0
	return f.refresh(ctx) != nil || slices.ContainsFunc(numbers, func(n txn.Number) bool { return f.ended(uint64(n)) })
}

// outdated reports whether a part must not use rows that were read under a mark. It sees only the
// erasures that the process has noticed, so the rows also need a lease or erasedSince.
func (f *fetch) outdated(p *fetchPart, m forgetMark) bool {
	if p.outcomes == nil {
		return m.erasures != f.broker.Erasures().Cached()
	}
	return m != f.forgetMark()
}

func (p *fetchPart) result() Fetched {
	if p.revoked {
		return Fetched{Start: -1, End: -1, Stable: -1, Err: p.Err}
	}
	out := p.Fetched
	out.Count, out.Stable, out.Resume = p.Count-p.hidden, p.stable, p.resume
	if p.AtEnd || !p.req.Committed && p.oldest == 0 {
		out.Stable = p.End
	}
	if p.End >= 0 {
		out.Start = min(p.open.knownFirst().offset, p.End)
	}
	return out
}
