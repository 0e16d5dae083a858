package transactions

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// expireEvery is how often idle IDs are dropped from memory, and expired or superseded ones from the catalog.
const expireEvery = time.Hour

// expireIDs has its own goroutine, because it reads every ID of this process's lanes.
func (c *Coordinator) expireIDs(ctx context.Context) {
	if wakeup.Sleep(ctx, expireEvery/6) != nil {
		return
	}
	poll := wakeup.Poll{
		Every:   expireEvery,
		AtOnce:  true,
		Logger:  c.broker.Options().Logger,
		Warning: "could not delete old transactional IDs; retrying in an hour",
	}
	poll.Run(ctx, c.expire)
}

func (c *Coordinator) expire(ctx context.Context) (failures error) {
	if !c.used.Load() {
		return nil
	}
	c.mu.Lock()
	c.dropSenders(keepIdle)
	c.mu.Unlock()
	for i := range c.lanes {
		failures = errors.Join(failures, c.expireLane(ctx, &c.lanes[i]))
	}
	return failures
}

// idleID is the version of a record that may be deleted.
type idleID struct {
	id      string
	serial  uint64
	updated time.Time
}

func (c *Coordinator) expireLane(ctx context.Context, l *lane) error {
	err := l.turn.with(ctx, func() error {
		l.dropIdle()
		return nil
	})
	if err != nil || !c.broker.Owns(c.chainOf(l.id)) {
		return err
	}
	now, err := c.broker.Catalog().Now(ctx)
	if err != nil {
		return err
	}
	var expired []idleID
	series := pruner{coordinator: c, lane: l}
	err = txn.EachProducer(ctx, c.broker.State(), l.id, func(p txn.Producer) error {
		idle := idleID{p.ID, p.Serial, p.Updated}
		if p.State != txn.Ongoing && now.Sub(p.Updated) > IDRetention {
			expired = append(expired, idle)
		} else if p.Prunable() && !p.Updated.After(now) { // the clock may have gone back
			return series.add(ctx, idle)
		}
		if len(expired) < maxBatch {
			return nil
		}
		page := expired
		expired = nil
		return c.deleteIDs(ctx, l, page)
	})
	if err != nil {
		return err
	}
	return errors.Join(c.deleteIDs(ctx, l, expired), series.flush(ctx), txn.ExpireSeries(ctx, c.broker.State(), l.id, IDRetention))
}

// deleteIDs keeps those that were used since they were read.
func (c *Coordinator) deleteIDs(ctx context.Context, l *lane, ids []idleID) error {
	requests := make([]*request, len(ids))
	for i, idle := range ids {
		requests[i] = &request{id: idle.id, apply: func(b *batch, p *txn.Producer) error {
			if p.Serial == idle.serial && p.Updated.Equal(idle.updated) {
				b.Delete(p)
			}
			return nil
		}}
	}
	return c.writeInPages(ctx, l, requests)
}
