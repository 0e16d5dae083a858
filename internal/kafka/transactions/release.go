package transactions

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// releaseTime is how long Stop may delay a shutdown.
const releaseTime = 3 * time.Second

// Stop ends the service of requests, and releases this process's lanes. A database failover before
// their next coordinator starts then fences nobody. Call it after Run, before the writer closes.
func (c *Coordinator) Stop(ctx context.Context) {
	c.stopped.Store(true)
	if !c.used.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTime)
	defer cancel()
	if err := c.releaseAll(ctx); err != nil {
		c.broker.Options().Logger.InfoContext(ctx, "could not record the clean stop of the transaction coordinator; a lossy database failover may fence its producers", "err", err)
	}
}

func (c *Coordinator) releaseAll(ctx context.Context) error {
	session, err := c.broker.Catalog().Session(ctx)
	if err != nil {
		return err
	}
	if err := c.fenceAllLost(ctx, session); err != nil {
		return err
	}
	heads, err := txn.ReadHeads(ctx, c.broker.State())
	if err != nil {
		return err
	}
	for i := range c.lanes {
		if heads.Lanes[i].IDs == 0 {
			continue
		}
		l := &c.lanes[i]
		if err := l.turn.with(ctx, func() error { return c.release(ctx, l) }); err != nil {
			return err
		}
	}
	return nil
}

// release skips a lane that has a new coordinator, which would have to wait for a cut. The turn is held.
func (c *Coordinator) release(ctx context.Context, l *lane) error {
	if last, err := c.isLastOwner(ctx, l); err != nil || !last {
		return err
	}
	l.log = broker.Log{}
	return txn.Change(ctx, c.broker.Catalog(), l.id, func(_ context.Context, u *txn.Update) error {
		u.Release()
		return nil
	})
}

// isLastOwner reports whether this process owns a lane's shard, or nobody has taken it since.
func (c *Coordinator) isLastOwner(ctx context.Context, l *lane) (bool, error) {
	chain := c.chainOf(l.id)
	if c.broker.Owns(chain) {
		return true, nil
	}
	if l.loaded.Chain() != chain {
		return false, nil
	}
	row, err := c.broker.Catalog().Chain(ctx, chain)
	return row.Term == l.loaded.Term(), err
}
