package localtier

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/base/records"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/state/txn"
)

// noteBegin records a frame that was queued, if it is the first of its transaction. It precedes the
// frame's mark, so no End includes a transaction that is not listed. The number lock is held.
func (cs *counters) noteBegin(c *counter, b topic.Begin) {
	if b.Transaction == 0 {
		return
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if !slices.ContainsFunc(c.begins, func(known topic.Begin) bool { return known.Transaction == b.Transaction }) {
		c.begins = append(c.begins, b)
	}
}

// dropBegins leaves the old slice to its readers. The lock is held.
func (c *counter) dropBegins(drop func(topic.Begin) bool) {
	if slices.ContainsFunc(c.begins, drop) {
		c.begins = slices.DeleteFunc(slices.Clone(c.begins), drop)
	}
}

func (l partitionLog) Begins(ctx context.Context, stream string, ended func(uint64) bool) (topic.Begins, error) {
	s, err := l.route(ctx, stream)
	if err == nil {
		err = s.unreadableNow()
	}
	if err != nil {
		return topic.Begins{}, err
	}
	c, err := s.loadCounter(ctx, stream)
	if err != nil {
		return topic.Begins{}, err
	}
	unabsorbed, unseen := s.frontier()
	s.counters.mu.Lock()
	defer s.counters.mu.Unlock()
	c.dropBegins(func(b topic.Begin) bool { return ended(b.Transaction) })
	return topic.Begins{End: c.end(unabsorbed, unseen, true), Since: c.since, Rows: slices.Clip(c.begins)}, nil
}

// checkEnded refuses salvaged rows of a transaction that has no outcome. Any client can use salvage's
// producer name, and such a row could stop the partition's readers forever.
func (s *shardLog) checkEnded(ctx context.Context, q *request) (err error) {
	var heads *txn.Heads
	for i := range q.rows {
		n := txn.Number(records.TransactionIn(q.rows[i].Txn))
		if n != 0 && heads == nil {
			if heads, err = txn.ReadHeads(ctx, statetable.Of(s.catalog)); err != nil {
				return err
			}
		}
		if n != 0 && !heads.Lanes[n.Lane()].Ended(n) {
			return fmt.Errorf("%w: row %d for stream %q belongs to Kafka transaction %d, which has not ended; only a Kafka producer can append it", ErrInvalid, i, q.stream, n)
		}
	}
	return nil
}
