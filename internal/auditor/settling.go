package auditor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

// maxBatches bounds how many batches of one chain a pass settles, so that the
// other chains have their turn.
const maxBatches = 16

// smallBacklog is the slot bytes up to which a chain is settled concurrently with others. Its
// batch mostly waits for the bucket and needs little memory.
const smallBacklog = 2 << 20

// runSettle settles every chain with standing slots, batch by batch. One chain's
// failure pauses that chain only.
func (a *Auditor) runSettle(ctx context.Context) (int, error) {
	rows, err := a.Catalog.Chains(ctx)
	if err != nil {
		return 0, err
	}
	// A limited budget sizes batches for one settle at a time; see Config.Movers.
	concurrent := a.cfg.Concurrency > 1 && (a.Budget == nil || a.Budget.limits == Limits{})
	var worked atomic.Int64
	var small errgroup.Group
	small.SetLimit(a.cfg.Concurrency)
	moderate := newOverlap()
	for i := range rows {
		row := &rows[i]
		if err = context.Cause(ctx); err != nil {
			break
		}
		if !owesSettle(row) || a.paused(row.Chain) {
			continue
		}
		run := func(admitNext func()) {
			n, err := a.settleChain(ctx, row.Chain, int(row.AbsorbedEnd-row.Rewritten), admitNext)
			worked.Add(int64(n))
			a.pauseChain(ctx, row.Chain, err)
		}
		if !concurrent || row.TransitBytes > moderateBacklog {
			moderate.wait()
			run(nil)
			continue
		}
		if row.TransitBytes > smallBacklog {
			moderate.start(ctx, row.TransitBytes, run)
			continue
		}
		small.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			run(nil)
			return nil
		})
	}
	moderate.wait()
	if err = cmp.Or(small.Wait(), err, context.Cause(ctx)); err == nil {
		a.forgetSettledChains(ctx, rows)
	}
	if worked.Load() > 0 {
		a.lookAgain(&a.cleanedAt)
	}
	return int(worked.Load()), err
}

// owesSettle: absorbed slots that the trim-check has not seen rewritten.
func owesSettle(row *catalog.ChainRow) bool {
	return row.AbsorbedEnd > row.Rewritten || row.TransitBytes > 0
}

// settleChain ends the chain's turn once it has passed the slots that were pending when the pass
// began. Otherwise a busy chain with a short settle age would take every batch for a few new slots.
func (a *Auditor) settleChain(ctx context.Context, chain segment.Chain, pending int, admitNext func()) (int, error) {
	const name = string(catalog.DutySettle)
	worked := 0
	var kept error // the last failure of a kept slot
	for range maxBatches {
		r, err := a.settleBatch(ctx, chain, admitNext)
		if err != nil {
			return worked, err
		}
		if r.Idle != "" {
			if r.Idle != settle.IdleEmpty {
				a.ledger.keep(name, r.Idle, 1)
			}
			return worked, kept
		}
		a.ledger.outcome(name, "batch", false)
		a.ledger.count(name, "slots resolved", r.Resolved)
		a.moved(name, &r)
		if len(r.Failures) > 0 {
			a.alarms(ctx, catalog.DutySettle, r.Failures)
			f := r.Failures[0]
			err := fmt.Errorf("settle %s: could not compact %s, starting with %q: %w", chain, printable.Count(len(r.Failures), "stream"), f.Stream, f.Err)
			if !onlyKeptSlots(r.Failures) {
				return worked + r.Resolved + r.Outputs, err
			}
			kept = err
		}
		worked += r.Resolved + r.Outputs
		if pending -= r.Resolved; pending < 0 {
			break
		}
	}
	return worked, kept
}

func (a *Auditor) paused(chain segment.Chain) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	p := a.chains[chain]
	return !p.keptSlot && a.rest(p.until) > 0
}

// awaitsKeptSlot reports whether the chain's last failure is that of a kept slot, which is not retried yet.
func (a *Auditor) awaitsKeptSlot(chain segment.Chain) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	p := a.chains[chain]
	return p.keptSlot && a.rest(p.until) > 0
}

// pauseChain doubles the pause with each failure in a row.
func (a *Auditor) pauseChain(ctx context.Context, chain segment.Chain, err error) {
	if err == nil && a.awaitsKeptSlot(chain) {
		return
	}
	if err == nil {
		a.clear(catalog.DutySettle, catalog.ChainID(chain))
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.chains, chain)
		return
	}
	if a.restartsAfter(catalog.DutySettle, err) {
		return
	}
	a.fail(catalog.DutySettle, catalog.ChainID(chain), err)
	if ctx.Err() != nil {
		return // it was cut short by a stop
	}
	a.Logger.Warn("settle failed", "chain", chain.String(), "error", err)
	a.mu.Lock()
	defer a.mu.Unlock()
	p := a.chains[chain]
	p.until = a.Clock().Add(objstore.Backoff(p.fails, a.cfg.Backoff, a.cfg.BackoffMax, err))
	p.keptSlot = errors.Is(err, lostrows.ErrKept)
	a.settleFailure = err
	p.fails++
	a.chains[chain] = p
}
