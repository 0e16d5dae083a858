package transactions

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// sweepEvery is the precision of timeouts.
const sweepEvery = time.Second

// Run applies timeouts and deletes expired IDs in this process's lanes, until ctx ends. In a deployment
// without transactions it makes one query whenever this process has taken shards.
func (c *Coordinator) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { c.writeCuts(wakeup.Of(ctx).Start(ctx, "cuts")) })
	running.Go(func() { c.expireIDs(wakeup.Of(ctx).Start(ctx, "transactional IDs")) })
	var resumed [txn.Lanes]broker.Log
	poll := wakeup.Poll{
		Every:   max(sweepEvery, c.broker.Options().MinPoll),
		Logger:  c.broker.Options().Logger,
		Warning: "could not check for expired transactions; retrying",
	}
	poll.Run(ctx, func(ctx context.Context) error {
		err := c.resume(ctx, &resumed)
		if c.used.Load() || c.broker.Outcomes().Cached().Used() {
			err = errors.Join(err, c.sweep(ctx))
		}
		return err
	})
}

// sweep attends to the open transactions of this process's lanes, and to any that have been abandoned.
// With nothing to do it makes two queries.
func (c *Coordinator) sweep(ctx context.Context) error {
	session, err := c.broker.Catalog().Session(ctx)
	if err != nil {
		return err
	}
	heads, err := txn.ReadHeads(ctx, c.broker.State())
	if err != nil {
		return err
	}
	failures := errors.Join(c.fenceAllLost(ctx, session), c.checkOutages(ctx, heads))
	for i := range c.lanes {
		if heads.Lanes[i].NeedsCoordinator(heads.Now) {
			failures = errors.Join(failures, c.writeOwn(ctx, &c.lanes[i], nil))
		}
	}
	aborted, err := txn.SweepHeads(ctx, c.broker.Catalog(), session, heads)
	txn.LogTimeouts(ctx, c.broker.Options().Logger, aborted)
	return errors.Join(failures, err)
}

// writeCuts has its own goroutine, so that timeouts do not wait for the bucket.
func (c *Coordinator) writeCuts(ctx context.Context) {
	poll := wakeup.Poll{
		Every:   max(journal.CutEvery/5, c.broker.Options().MinPoll),
		Logger:  c.broker.Options().Logger,
		Warning: "could not record transactions in the bucket; retrying",
	}
	poll.Run(ctx, func(ctx context.Context) error {
		if !c.used.Load() {
			return nil
		}
		end := c.topics.Waits().Begin(cutWriter)
		err := c.broker.Parts().Cuts.Flush(ctx, journal.CutEvery)
		end(err)
		if err != nil {
			return err
		}
		return c.shrinkCaches(ctx)
	})
}

// resume loads the lanes that this process has taken, if they are in use.
// A lane that fails does not hold up the others.
func (c *Coordinator) resume(ctx context.Context, resumed *[txn.Lanes]broker.Log) (err error) {
	var heads *txn.Heads
	var failures error
	for i := range c.lanes {
		l := &c.lanes[i]
		log := c.broker.LogOf(c.chainOf(l.id))
		if !log.Exists() || log == resumed[i] {
			continue
		}
		if heads == nil {
			if heads, err = txn.ReadHeads(ctx, c.broker.State()); err != nil {
				return err
			}
			c.used.CompareAndSwap(false, heads.Used())
		}
		if heads.Lanes[i].IDs > 0 {
			if err := c.writeOwn(ctx, l, nil); err != nil {
				failures = errors.Join(failures, err)
				continue
			}
		}
		resumed[i] = log
	}
	return failures
}

// writeOwn leaves the work to the next coordinator if the lane has moved.
func (c *Coordinator) writeOwn(ctx context.Context, l *lane, requests []*request) error {
	ctx, cancel := context.WithTimeout(ctx, c.broker.Delays().ForBoth(writeTime))
	defer cancel()
	if err := l.turn.with(ctx, func() error { return c.write(ctx, l, requests) }); !errors.Is(err, ErrNotCoordinator) {
		return err
	}
	return nil
}

// writeInPages is writeOwn for any number of requests.
func (c *Coordinator) writeInPages(ctx context.Context, l *lane, requests []*request) error {
	for page := range slices.Chunk(requests, maxBatch) {
		if err := c.writeOwn(ctx, l, page); err != nil {
			return err
		}
	}
	return nil
}
