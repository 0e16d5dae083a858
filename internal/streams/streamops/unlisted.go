package streamops

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// slowClock is how far a writer's clock may lag the catalog's before UnlistedBound is too late.
// Reads check each row, so even then they return no open one.
const slowClock = time.Minute

// UnlistedBound returns a position before a stream's rows of those transactions that may lack partitions.
// Their stored bounds may be lost too, so it uses arrival times. If there is no such transaction,
// inDoubt is false and it makes no query.
func (m *Manager) UnlistedBound(ctx context.Context, stream string, open []txn.Producer) (bound segment.Pos, inDoubt bool, _ error) {
	var started time.Time
	var epoch segment.Epoch
	for i := range open {
		p := &open[i]
		if !p.MayLackPartitions {
			continue
		}
		if !inDoubt || p.Started.Before(started) {
			started = p.Started
		}
		if !inDoubt || p.LogEpoch < epoch {
			epoch = p.LogEpoch
		}
		inDoubt = true
	}
	if epoch == 0 {
		return segment.Pos{}, inDoubt, nil
	}
	chain, err := m.chainOf(ctx, stream, epoch)
	if err != nil {
		return segment.Pos{}, true, err
	}
	below, err := m.arrivedBy(ctx, chain, started.Add(-slowClock))
	return segment.Pos{Epoch: epoch, Seq: max(below, 1) - 1}, true, err
}

// arrivedBy returns the seq before which all rows of a chain had arrived by t.
func (m *Manager) arrivedBy(ctx context.Context, chain segment.Chain, t time.Time) (segment.Seq, error) {
	if cached, ok := m.lag.arrivals.get(chain); ok {
		if below, next := cached.arrivedBy(t); !next.IsZero() {
			return below, nil
		}
	}
	times, err := m.arrivalsOf(ctx, chain)
	if err != nil {
		return 0, err
	}
	m.lag.arrivals.put(chain, times, 1)
	below, _ := times.arrivedBy(t)
	return below, nil
}
