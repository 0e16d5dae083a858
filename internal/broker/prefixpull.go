package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/streams/streamops"
)

const (
	// maxPrefixWait ends a pull well within its lease. Only a request renews that, so a frozen client loses it.
	maxPrefixWait = 3 * time.Second
	// renewEvery and rebalanceEvery limit the catalog's work for a busy member.
	renewEvery     = time.Second
	rebalanceEvery = 500 * time.Millisecond
	// storePassedEvery is how often a waiting member stores that it has passed rows of other streams.
	storePassedEvery = 30 * time.Second
)

// PrefixPull is one request of a member of a prefix cursor.
type PrefixPull struct {
	Member string
	Limit  int
	// Wait is how long to wait for new rows. With 0, the pulls end once the member has caught up.
	Wait time.Duration
	// SkipExpired continues after rows that were deleted, expired or accepted as lost.
	SkipExpired bool
}

// PrefixBatch is the result of a PrefixPull.
type PrefixBatch struct {
	// Rows has consecutive parts of the batch. Each stream is in order.
	Rows [][]Row
	// Receipt acknowledges the rows. It is nil if there are none.
	Receipt *streamops.Receipt
	// CaughtUp ends a series of pulls without Wait. The rows that were acknowledged to their writers before
	// its first pull were delivered, or are with other live members. Such a batch is empty.
	CaughtUp bool
	// Skipped means that rows were passed because of SkipExpired.
	Skipped bool
}

// PullPrefix returns the next rows of the chains that a member holds, and creates the cursor if necessary.
// It also tells the cursor that the member has finished with its previous batch, which is repeated unless it was
// acknowledged. A batch can be empty before the wait has ended.
func (s *Session) PullPrefix(ctx context.Context, id streamops.PrefixCursorID, q PrefixPull) (PrefixBatch, error) {
	if err := s.checkMember(id, q.Member); err != nil {
		return PrefixBatch{}, err
	}
	w, leave, err := s.enterWorker(ctx, workerKey{id, q.Member, s.caller.Token})
	if err != nil {
		return PrefixBatch{}, err
	}
	defer leave()
	p := &prefixPull{Session: s, worker: w, id: id, PrefixPull: q}
	if err := p.run(ctx); err != nil {
		return PrefixBatch{}, err
	}
	return p.batch, nil
}

// prefixPull is one call of PullPrefix.
type prefixPull struct {
	*Session
	*worker
	PrefixPull
	id    streamops.PrefixCursorID
	batch PrefixBatch
}

func (p *prefixPull) run(ctx context.Context) error {
	limit := maxPrefixWait
	if p.Wait > 0 {
		limit = min(limit, p.Wait)
	}
	deadline := time.Now().Add(limit)
	if err := p.renew(ctx); err != nil {
		return err
	}
	for {
		var done bool
		err := statetable.Retry(ctx, func() (err error) { // other members change the cursor too
			done, err = p.poll(ctx)
			return err
		})
		if err != nil {
			return err
		}
		if done || !time.Now().Before(deadline) {
			return nil
		}
		select {
		case <-p.queues.wake:
		case <-time.After(min(time.Until(deadline), time.Until(p.rebalanced.Add(rebalanceEvery)))):
		case <-p.ended.Done():
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		wakeup.Yield(ctx)
	}
}

func (p *prefixPull) renew(ctx context.Context) error {
	if time.Since(p.renewed) < renewEvery {
		return nil
	}
	began := time.Now()
	now, err := p.streams.RenewMember(ctx, p.id, p.Member, streamops.Pulling)
	if err != nil {
		return err
	}
	if p.renewed = began; p.joined.IsZero() {
		p.joined = now
	}
	return nil
}

// poll reports whether the batch is complete. It reads the cursor after the rows, so that the cursor
// has the mark of every delete that hid one of them.
func (p *prefixPull) poll(ctx context.Context) (done bool, _ error) {
	p.queues.snapshot()
	c, err := p.load(ctx)
	if err != nil {
		return false, err
	}
	if _, alive := p.members[p.Member]; !alive {
		p.renewed, p.rebalanced = time.Time{}, time.Time{}
		return true, nil
	}
	held := c.HeldBy(p.Member)
	if err := p.checkMarks(ctx, c, held); err != nil {
		return false, err
	}
	p.matchQueues(ctx, c, held)
	if err := p.storePassed(ctx, c, held); err != nil {
		return false, err
	}
	if err := p.reportFailure(); err != nil {
		return false, err
	}
	if taken := p.queues.take(p.Limit); len(taken) > 0 {
		return p.fill(ctx, c, held, taken)
	}
	if p.Wait > 0 {
		return p.batch.Skipped, nil
	}
	return p.checkCaughtUp(ctx, c, held)
}

// load reads or creates the cursor, and rebalances it if that is due.
func (p *prefixPull) load(ctx context.Context) (c *streamops.PrefixCursor, err error) {
	if time.Since(p.rebalanced) < rebalanceEvery {
		c, err = p.streams.LoadPrefixCursor(ctx, p.id)
	} else if c, p.members, err = p.streams.Rebalance(ctx, p.id, p.Member, p.Delays().ForCatalog(streamops.MemberLease)); err == nil {
		p.rebalanced = time.Now()
	}
	if !errors.Is(err, streamops.ErrNoCursor) {
		return c, err
	}
	p.rebalanced = time.Time{}
	err = p.streams.CreatePrefixCursor(ctx, p.id)
	if err := p.record(ctx, prefixCursorEvent(eventCursorCreate, p.id, "created"), err); err != nil {
		return nil, err
	}
	return p.load(ctx)
}

// checkMarks fails if a delete has overtaken one of the member's chains, unless the pull skips such rows.
func (p *prefixPull) checkMarks(ctx context.Context, c *streamops.PrefixCursor, held []*streamops.ChainProgress) error {
	skipped := false
	for _, progress := range held {
		overtaken, err := p.streams.Overtaken(ctx, progress)
		if err != nil {
			return err
		}
		if overtaken && !p.SkipExpired {
			return streamops.OvertakenError(p.id, progress.Chain.Shard)
		}
		if overtaken {
			progress.Deleted, skipped = 0, true
		}
	}
	if !skipped {
		return nil
	}
	if err := p.streams.SavePrefixCursor(ctx, c); err != nil {
		return err
	}
	p.batch.Skipped = true
	return nil
}

// matchQueues leaves one queue for each held chain, which begins at the chain's stored position.
func (p *prefixPull) matchQueues(ctx context.Context, c *streamops.PrefixCursor, held []*streamops.ChainProgress) {
	o := tailOptions{prefix: p.id.Prefix, waits: p.Wait > 0, skipExpired: p.SkipExpired, skipLost: p.SkipExpired}
	if o != p.options || c.Generation != p.generation {
		p.queues.dropAll()
		p.options, p.generation = o, c.Generation
	}
	for _, q := range p.queues.inOrder() {
		if !slices.ContainsFunc(held, func(h *streamops.ChainProgress) bool { return h.Chain == q.chain && h.At == q.from }) {
			p.queues.drop(q)
		}
	}
	for _, progress := range held {
		if p.queues.byChain[progress.Chain] == nil {
			p.queues.start(ctx, p.askingOwners().newPrefixTail(o, nil, progress.Chain, progress.At))
		}
	}
}

// storePassed advances the chains in which only rows of other streams follow, which no member acknowledges.
func (p *prefixPull) storePassed(ctx context.Context, c *streamops.PrefixCursor, held []*streamops.ChainProgress) error {
	due := time.Since(p.storedPassed) >= storePassedEvery
	var moved []*prefixQueue
	for _, progress := range held {
		q := p.queues.byChain[progress.Chain]
		finished := q.seen.end == tailFinished
		hasPassed := q.seen.passed.Next != q.from.Next && (due || q.seen.end != tailRunning || q.seen.skipped)
		if !q.drained() || !finished && !hasPassed {
			continue
		}
		progress.MoveTo(q.seen.passed)
		if moved = append(moved, q); finished {
			progress.Finish()
		}
	}
	if due {
		p.storedPassed = time.Now()
	}
	if len(moved) == 0 {
		return nil
	}
	if err := p.streams.SavePrefixCursor(ctx, c); err != nil {
		return err
	}
	for _, q := range moved {
		p.batch.Skipped = q.takeSkipped() || p.batch.Skipped
		if q.from = q.seen.passed; q.seen.end == tailFinished {
			p.queues.drop(q)
			p.rebalanced = time.Time{}
		}
	}
	return nil
}

// fill completes the batch, unless one of its rows has been deleted. The cursor's marks cannot show that:
// a pull at another server may have cleared one, and neither an erasure nor a shard's retention sets any.
func (p *prefixPull) fill(ctx context.Context, c *streamops.PrefixCursor, held []*streamops.ChainProgress, batch []takenRows) (done bool, _ error) {
	deleted, err := p.anyDeleted(ctx, batch)
	if deleted || err != nil {
		for _, taken := range batch {
			p.queues.drop(taken.queue)
		}
		signal(p.queues.wake) // the next poll reads those chains again
		return false, err
	}
	p.batch.Receipt = &streamops.Receipt{Generation: c.Generation, Epoch: c.Epoch}
	for _, taken := range batch {
		q := taken.queue
		progress := held[slices.IndexFunc(held, func(h *streamops.ChainProgress) bool { return h.Chain == q.chain })]
		p.batch.Rows = append(p.batch.Rows, taken.rows...)
		p.batch.Receipt.Shards = append(p.batch.Receipt.Shards, streamops.ShardReceipt{Shard: q.chain.Shard, Step: progress.Step, At: q.from})
		p.batch.Skipped = q.takeSkipped() || p.batch.Skipped
	}
	return true, nil
}

// reportFailure returns the error of a queue. The next pull reads that chain again.
func (p *prefixPull) reportFailure() error {
	for _, q := range p.queues.inOrder() {
		if q.seen.end != tailFailed || !q.drained() {
			continue
		}
		if p.queues.drop(q); errors.Is(q.seen.err, chainread.ErrExpiredUnread) {
			return streamops.OvertakenError(p.id, q.chain.Shard)
		}
		return fmt.Errorf("read shard %d: %w", q.chain.Shard, q.seen.err)
	}
	return nil
}

// checkCaughtUp waits for the chains of other members until those have shown that they are alive.
// Otherwise a consumer that is restarted after a crash would find its predecessor's lease, and nothing to do.
func (p *prefixPull) checkCaughtUp(ctx context.Context, c *streamops.PrefixCursor, held []*streamops.ChainProgress) (bool, error) {
	atTransaction := false
	for _, progress := range c.Unfinished() {
		if !slices.Contains(held, progress) {
			if progress.Offered || progress.Holder == p.Member || !p.members[progress.Holder].Renewed.After(p.joined) {
				return false, nil
			}
			continue
		}
		end := p.queues.byChain[progress.Chain].seen.end
		if end == tailRunning {
			return false, nil
		}
		atTransaction = atTransaction || end == tailHeld
	}
	later, err := p.streams.EpochsAfter(ctx, c.Epoch)
	if err != nil {
		return false, err
	}
	if len(later) > 0 && !atTransaction {
		for _, q := range p.queues.inOrder() {
			if q.seen.end == tailCaughtUp { // its chain has been closed since
				p.queues.drop(q)
			}
		}
		return false, nil
	}
	p.queues.dropAll()
	p.stoppedAtOpen.Store(atTransaction)
	p.batch.CaughtUp, p.joined = true, time.Time{}
	p.renewed = time.Time{} // the next series starts with a renewal, which sets joined
	return true, nil
}
