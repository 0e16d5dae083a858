package cleaner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor/oldcopies"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// A row whose abort is forgotten reads as committed, so aborts are removed in rounds whose steps rule
// out every copy. See docs/internals/transaction-internals.md.

// These items name the work on transactions among the failures of the duty.
const (
	abortsItem       = "aborted transactions"
	abortRecordsItem = "abort records"
	outcomesItem     = "transaction outcomes"
	timeoutsItem     = "transaction timeouts"
)

// maxUnreadableAborts bounds the exceptions that damage adds to the fence, which every writer polls.
const maxUnreadableAborts = 1000

// errAbortUnreadable restarts the round without that abort. If a step merely skipped it, and its record
// became readable again, it would be forgotten although its rows remain.
var errAbortUnreadable = errors.New("an abort of the round has become unreadable")

// abortMemory only saves work.
type abortMemory struct {
	next      time.Time       // when to check the round again
	rewritten map[string]bool // by stream
	// rewritten holds for this step.
	since time.Time
}

// abortRound is one check of the round.
type abortRound struct {
	*shardPass // for the clock and the graces; it has no partitions
	cleaned.Round
	numbers map[txn.Number]bool
	after   map[string]segment.Pos // by stream, a position before its aborted rows
	started time.Time              // of the earliest transaction
}

// loadOutcomes must precede the planning of rows, so that an abort that it lacks has left none.
func (c *pass) loadOutcomes(ctx context.Context) (*journal.Proven, error) {
	proven, err := journal.ReadProven(ctx, c.Catalog)
	if err != nil {
		return nil, err
	}
	view, err := c.memory.outcomes.Refresh(ctx)
	if err != nil {
		return nil, err
	}
	c.host.SetError(outcomesItem, view.Damage.Err())
	c.outcomes = func(n txn.Number) txn.Outcome {
		if !proven.Has(n) {
			return txn.Open
		}
		return view.Of(n)
	}
	return &proven, nil
}

// removeAborts takes the round's next step, if it can.
func (c *pass) removeAborts(ctx context.Context) error {
	if !c.memory.list.Transactions || c.until(c.memory.aborts.next) > 0 {
		return nil
	}
	r := &abortRound{shardPass: &shardPass{pass: c}}
	if err := r.read(ctx); err != nil {
		return err
	}
	next, err := r.step(ctx)
	if err == nil && next != r.Step {
		if r.timing.Now, err = r.trustedNow(ctx); err == nil {
			err = r.Enter(ctx, c.state, next, r.timing.Now)
		}
		if err == nil {
			c.again()
		}
	}
	// The pauses within a step double, up to a read grace.
	c.memory.aborts.next = c.Clock().Add(min(r.timing.Now.Sub(r.Since).Abs(), r.readGrace()))
	switch {
	case errors.Is(err, oldcopies.ErrHeld) || ctx.Err() != nil:
		return err
	case err == nil:
		c.host.SetError(abortsItem, nil)
	case txn.Outdated(err) || errors.Is(err, errFailover):
		c.host.CountKept(keptRaced)
	default:
		c.Logger.Warn("removing the rows of aborted transactions failed and will be retried", "error", err)
		c.host.SetError(abortsItem, fmt.Errorf("remove the rows of aborted transactions: %w", err))
	}
	return nil
}

// read loads the chains after the round, so that any owner that they lack has seen its fence.
func (r *abortRound) read(ctx context.Context) (err error) {
	if r.Round, err = cleaned.LoadRound(ctx, r.state); err != nil {
		return err
	}
	return r.begin(ctx)
}

// step returns the current step if that has to wait.
func (r *abortRound) step(ctx context.Context) (cleaned.Step, error) {
	next, take := cleaned.AwaitUploads, r.chooseAborts
	switch age := r.timing.Now.Sub(r.Since); r.Step {
	case cleaned.Idle:
	case cleaned.AwaitUploads:
		next, take = cleaned.AwaitRewrites, r.findEnds
	case cleaned.AwaitRewrites:
		next, take = cleaned.AwaitSlots, r.rewriteAborted
	case cleaned.AwaitSlots:
		if age < -r.readGrace() { // the clock was ahead
			return cleaned.Idle, nil
		} else if age < r.copyWindow() {
			return r.Step, nil
		}
		next, take = cleaned.AwaitDisks, r.slotsDeleted
	case cleaned.AwaitDisks:
		next, take = cleaned.AwaitCopies, r.ownersConfirmed
	case cleaned.AwaitCopies:
		if age.Abs() < r.readGrace() { // for reads in flight
			return r.Step, nil
		}
		next, take = cleaned.Idle, r.forgetAborts
	default: // a later release's; starting again is always safe
		return cleaned.Idle, nil
	}
	done, err := take(ctx)
	if errors.Is(err, errAbortUnreadable) {
		return cleaned.Idle, nil
	}
	if done || err != nil {
		return next, err
	}
	if r.Step != cleaned.Idle {
		r.host.CountKept("aborts waiting for " + string(r.Step))
	}
	return r.Step, nil
}

// chooseAborts raises the fence over the aborts that are final and a read grace old.
func (r *abortRound) chooseAborts(ctx context.Context) (found bool, _ error) {
	proven, err := r.loadOutcomes(ctx)
	if err != nil {
		return false, err
	}
	var ended [txn.Lanes]txn.Number
	var unreadable []txn.Number
	var damage error
	skip := func(n txn.Number, cause error) error {
		unreadable, damage = append(unreadable, n), cause
		return nil
	}
	err = txn.EachReadableAbort(ctx, r.state, func(a txn.AbortRecord) error {
		recent := r.timing.Now.Sub(a.At).Abs() < r.readGrace()
		if recent || r.outcomes.Of(a.Number) == txn.Open {
			return nil
		}
		l := a.Number.Lane()
		ended[l], found = max(ended[l], a.Number), true
		return nil
	}, skip)
	if err != nil {
		return false, err
	}
	r.host.SetError(abortRecordsItem, damage)
	r.Raise(ended, *proven)
	unreadable = slices.DeleteFunc(unreadable, func(n txn.Number) bool { return !r.Covers(n) })
	if len(unreadable) == 0 {
		return found, nil
	}
	if len(unreadable) > maxUnreadableAborts {
		return false, damage
	}
	r.Exclude(unreadable)
	return found, nil
}

// eachAbort visits the round's aborts, each with a position before its rows in each of its streams.
// A deleted topic needs no special case: its rows are trimmed, or precede those of its successor.
func (r *abortRound) eachAbort(ctx context.Context, visit func(*txn.AbortRecord, map[string]segment.Pos)) error {
	skip := func(n txn.Number, _ error) error {
		if r.Covers(n) {
			return errAbortUnreadable
		}
		return nil
	}
	return txn.EachReadableAbort(ctx, r.state, func(a txn.AbortRecord) error {
		if r.Covers(a.Number) {
			after := map[string]segment.Pos{}
			for _, t := range a.Topics {
				for n, at := range t.After {
					lower(after, r.memory.list.Prefix.Stream(t.Name, n), at)
				}
			}
			visit(&a, after)
		}
		return nil
	}, skip)
}

func lower(positions map[string]segment.Pos, stream string, at segment.Pos) {
	if was, ok := positions[stream]; !ok || at.Less(was) {
		positions[stream] = at
	}
}

func (r *abortRound) loadAborts(ctx context.Context) error {
	r.numbers, r.after, r.started = map[txn.Number]bool{}, map[string]segment.Pos{}, r.Cleaned
	return r.eachAbort(ctx, func(a *txn.AbortRecord, after map[string]segment.Pos) {
		r.numbers[a.Number], r.started = true, slices.MinFunc([]time.Time{r.started, a.Started, a.At}, time.Time.Compare)
		for stream, at := range after {
			lower(r.after, stream, at)
		}
	})
}

// chainsOf returns the chains that can have a stream's aborted rows, oldest first.
func (r *abortRound) chainsOf(stream string) (chains []segment.Chain) {
	for _, e := range r.epochs {
		if e.Epoch >= r.after[stream].Epoch {
			chains = append(chains, segment.Chain{Epoch: e.Epoch, Shard: segment.ShardOf(stream, e.Shards)})
		}
	}
	return chains
}

// affectedChains returns the chains in Ends, in order.
func (r *abortRound) affectedChains() []*catalog.ChainRow {
	var rows []*catalog.ChainRow
	for c, row := range r.chains {
		if _, ok := r.Ends[c.String()]; ok {
			rows = append(rows, row)
		}
	}
	slices.SortFunc(rows, func(a, b *catalog.ChainRow) int { return cmp.Compare(a.Chain.String(), b.Chain.String()) })
	return rows
}

// findEnds reports whether every aborted row that will ever be published precedes Ends.
func (r *abortRound) findEnds(ctx context.Context) (bool, error) {
	if err := r.loadAborts(ctx); err != nil {
		return false, err
	}
	r.Ends = map[string]segment.Seq{}
	for stream := range r.after {
		for _, c := range r.chainsOf(stream) {
			if row := r.chains[c]; row != nil {
				r.Ends[c.String()] = max(row.NextSeq, 1)
			}
		}
	}
	return r.ownersConfirmed(ctx)
}

// ownersConfirmed does not wait for a shard whose last owner published everything and left. The next
// one reads the fence, and hides its copies of deleted slots, before it serves.
func (r *abortRound) ownersConfirmed(ctx context.Context) (bool, error) {
	owned := map[string]*catalog.ChainRow{}
	for _, row := range r.affectedChains() {
		if !row.Closed && row.Term > 0 {
			owned[r.ConfirmationKey(row.Chain, row.Term)] = row
		}
	}
	keys := slices.Sorted(maps.Keys(owned))
	found, err := statetable.GetStates(ctx, r.state, keys)
	if err != nil {
		return false, err
	}
	for _, key := range keys {
		row := owned[key]
		if end, err := strconv.ParseUint(string(found[key].Value), 10, 64); err == nil && segment.Seq(end) <= row.NextSeq {
			continue
		}
		if row.LeaseEnd.After(r.timing.Now) {
			return false, nil
		}
		if clean, err := stranded.CleanTerms(ctx, r.state, row.Chain); !slices.Contains(clean, row.Term) {
			return false, err
		}
		// The owner may have published its last rows after the chain was read.
		if now, err := r.Catalog.Chain(ctx, row.Chain); err != nil || now.NextSeq != row.NextSeq {
			return false, err
		}
	}
	return true, nil
}

// slotsDeleted also expedites the deletion of slots that a consumer holds.
func (r *abortRound) slotsDeleted(ctx context.Context) (bool, error) {
	firstSlot, deadRows := r.host.FirstSlots(), map[segment.Chain][]segment.Seq{}
	for _, row := range r.affectedChains() {
		first, err := firstSlot(ctx, row.Chain)
		if err != nil {
			return false, err
		}
		if end := r.Ends[row.Chain.String()]; max(first, 1) < end {
			deadRows[row.Chain] = []segment.Seq{end - 1}
		}
	}
	err := r.host.ExpireSlots(ctx, deadRows, true)
	return len(deadRows) == 0, err
}

// errFailover ends a step whose findings may describe commits that the database has lost.
var errFailover = errors.New("the database has restarted or failed over; the step is repeated")

// changeAborts edits those of the round's aborts that have, or that lack, one of some streams.
// It returns txn.ErrUnreadable only after it has edited the other lanes.
func (r *abortRound) changeAborts(ctx context.Context, streams map[string]bool, having bool, edit func(*txn.Update, txn.Number)) (changed int, _ error) {
	var lanes [txn.Lanes][]txn.Number
	err := r.eachAbort(ctx, func(a *txn.AbortRecord, after map[string]segment.Pos) {
		has := false
		for stream := range after {
			has = has || streams[stream]
		}
		if l := a.Number.Lane(); has == having {
			lanes[l] = append(lanes[l], a.Number)
		}
	})
	if err != nil {
		return 0, err
	}
	var damage error
	for l, numbers := range lanes {
		for page := range slices.Chunk(numbers, statePage/4) {
			err := txn.Change(ctx, r.Catalog, txn.Lane(l), func(_ context.Context, u *txn.Update) error {
				if u.Head.Session != r.session {
					return errFailover
				}
				for _, n := range page {
					edit(u, n)
				}
				return r.Monitor.Stale()
			})
			if errors.Is(err, txn.ErrUnreadable) {
				damage = err
				break
			}
			if err != nil {
				return changed, err
			}
			changed += len(page)
		}
	}
	return changed, damage
}
