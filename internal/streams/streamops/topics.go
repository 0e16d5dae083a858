package streamops

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// DeleteThrough deletes each stream's rows up to its Last, which is zero if the catalog has none, and
// keeps salvage from restoring its quarantined rows. Unlike a delete of the whole stream, it cannot
// hit rows that were appended after the caller read Last.
func (m *Manager) DeleteThrough(ctx context.Context, streams []catalog.Stream) error {
	var cuts []catalog.StreamCut
	for _, s := range streams {
		if s.Last != (segment.Pos{}) {
			cuts = append(cuts, catalog.StreamCut{Name: s.Name, Below: s.Last.Next()})
		}
	}
	return dbsession.Run(ctx, m.cat, func(ctx context.Context) error {
		if _, err := m.cat.TrimStreams(ctx, cuts); err != nil {
			return err
		}
		return stranded.RecordDeletes(ctx, m.cat, streams)
	})
}

// undatedSearch selects the Kafka records in [from, below) with a row time in [since, until). Those
// times do not tell their age.
type undatedSearch struct {
	from, below  segment.Pos
	since, until int64
}

func (q undatedSearch) last(s *catalog.Stream) segment.Pos {
	if q.below.Less(s.Last) {
		return q.below
	}
	return s.Last
}

// firstArrivedAfter returns the first selected record that arrived after t, or q.below if there is none.
func (m *Manager) firstArrivedAfter(ctx context.Context, s *catalog.Stream, q undatedSearch, t time.Time) (segment.Pos, error) {
	below := q.below
	untimed := coldload.Bounds{To: q.last(s), Since: time.Unix(0, q.since), Until: time.Unix(0, q.until), Limit: 1}
	for from := q.from; topic.PrefixOf(s.Name) != "" && from.Less(below); {
		at := below
		for row, err := range m.reader.RowsWithin(ctx, s.Name, from, untimed) {
			if err != nil {
				return below, err
			}
			at = row.Pos()
		}
		if !at.Less(below) {
			break
		}
		epochs, err := m.cat.Topologies(ctx)
		epoch := catalog.EpochIn(epochs, at.Epoch)
		if epoch == nil {
			return at, err
		}
		times, err := m.arrivalsOf(ctx, segment.Chain{Epoch: at.Epoch, Shard: segment.ShardOf(s.Name, epoch.Shards)})
		if err != nil {
			return at, err
		}
		from.Epoch = at.Epoch
		if from.Seq, _ = times.arrivedBy(t); from.Seq <= at.Seq {
			return at, nil
		}
	}
	return below, nil
}

// ExpireCuts applies a retention limit that the caller evaluates. Like Expire, it deletes nothing while
// expiry is on hold.
func (m *Manager) ExpireCuts(ctx context.Context, cuts []catalog.StreamCut) error {
	return dbsession.Run(ctx, m.cat, func(ctx context.Context) error { return m.expireCuts(ctx, cuts) })
}

func (m *Manager) expireCuts(ctx context.Context, cuts []catalog.StreamCut) error {
	rules, _, err := catalog.ReadPrefixRules(ctx, m.state)
	if err != nil || rules.Held() {
		return err
	}
	return journal.BatchRepeatable(ctx, func(ctx context.Context) error {
		for page := range slices.Chunk(cuts, batchSize) {
			if _, err := m.cat.TrimStreams(ctx, page); err != nil {
				return err
			}
		}
		return nil
	})
}

// DeleteStranded keeps salvage from restoring the rows of streams. Each has the position of its last
// published row, which is zero if there is none.
func (m *Manager) DeleteStranded(ctx context.Context, streams []catalog.Stream) error {
	return journal.Batch(ctx, func(ctx context.Context) error {
		for page := range slices.Chunk(streams, batchSize) {
			if err := stranded.RecordDeletes(ctx, m.cat, page); err != nil {
				return err
			}
		}
		return nil
	})
}

// Trim applies up to catalog.MaxPage cuts in one transaction.
func (m *Manager) Trim(ctx context.Context, cuts []catalog.StreamCut) error {
	return dbsession.Run(ctx, m.cat, func(ctx context.Context) error {
		_, err := m.cat.TrimStreams(ctx, cuts)
		return err
	})
}

// MayHaveStrandedRows reports whether the disk of a replaced writer can still return.
func (m *Manager) MayHaveStrandedRows(ctx context.Context) (bool, error) {
	disks, err := stranded.OutstandingDisks(ctx, m.cat)
	return disks.Any(), err
}

// TrimStrandedRecords keeps salvage from restoring the records of partitions before some offsets.
func (m *Manager) TrimStrandedRecords(ctx context.Context, cuts []stranded.OffsetCut) error {
	return journal.Batch(ctx, func(ctx context.Context) error { return stranded.RecordOffsetTrims(ctx, m.cat, cuts) })
}
