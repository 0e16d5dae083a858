package transactions

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// Only later IDs of its own series supersede an ID. So no application displaces those of another, and
// a stopped Flink job keeps the IDs of its last checkpoints for IDRetention.

const (
	// keepOfSeries is per lane, so about the last 1,000 checkpoints of a task are kept.
	keepOfSeries = 64
	// pruneAfter is how much older than the newest of its series an ID must be. That spares an
	// application which starts many numbered producers together.
	pruneAfter = time.Hour
	// maxPruned bounds a pruner's memory. A longer series is pruned in parts.
	maxPruned = 10_000
)

// pruner takes a lane's prunable IDs in order, so that those of a series follow each other.
type pruner struct {
	coordinator *Coordinator
	lane        *lane
	series      string
	ids         []idleID
}

func (p *pruner) add(ctx context.Context, idle idleID) error {
	series, _, _ := txn.SeriesOf(idle.id)
	if series != p.series || len(p.ids) == maxPruned {
		if err := p.flush(ctx); err != nil {
			return err
		}
	}
	p.series, p.ids = series, append(p.ids, idle)
	return nil
}

func (p *pruner) flush(ctx context.Context) error {
	old := superseded(p.ids)
	p.ids = nil
	if len(old) == 0 {
		return nil
	}
	names := make([]string, len(old))
	for i, idle := range old {
		names[i] = idle.id
	}
	if err := txn.NotePruned(ctx, p.coordinator.broker.State(), names); err != nil {
		return err
	}
	return p.coordinator.deleteIDs(ctx, p.lane, old)
}

// superseded goes by time, because a job that restores a savepoint continues with lower numbers.
func superseded(series []idleID) []idleID {
	if len(series) <= keepOfSeries {
		return nil
	}
	slices.SortStableFunc(series, func(a, b idleID) int { return b.updated.Compare(a.updated) })
	newest := series[0].updated
	return slices.DeleteFunc(series[keepOfSeries:], func(idle idleID) bool { return newest.Sub(idle.updated) <= pruneAfter })
}

// readPruned looks up the commits of unknown producers, unless a loss may explain them instead.
func (c *Coordinator) readPruned(ctx context.Context, b *batch, requests []*request) (err error) {
	b.pruned = map[string]bool{}
	for _, r := range requests {
		p := b.producers[r.id]
		known := p.Exists() && p.ProducerID == r.producerID
		if !r.commits || known || p.FencedFor.Loses() || b.InDoubt() {
			continue
		}
		if b.pruned[r.id], err = txn.WasPruned(ctx, c.broker.State(), r.id); err != nil {
			return err
		}
	}
	return nil
}
