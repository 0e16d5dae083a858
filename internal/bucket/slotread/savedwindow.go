package slotread

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/segment"
)

// WindowPolicy tells SaveProducers how to keep a chain's producer window.
type WindowPolicy struct {
	Limits producerwindow.Limits // with defaults
}

// needsCheckpoint reports whether the condemned slots may hold the only record of an evicted append.
// recent is a table that outlasts them. A running owner normally keeps its checkpoint ahead of them.
func (w WindowPolicy) needsCheckpoint(ctx context.Context, b absorb.Bucket, row catalog.ChainRow, recent []segment.Producer) (bool, error) {
	completeFrom := w.Limits.CompleteFrom(recent)
	if completeFrom == 0 {
		return false, nil
	}
	at, _, err := producerwindow.ReadPosition(ctx, b.Set.First(), row.Chain)
	return at.Next < completeFrom && at.Slot < row.Condemned, err
}

// survives reports whether the window is certainly independent of the condemned slots. last begins
// the chain's last slot, whose snapshot is not condemned. It reads no rows.
func (w WindowPolicy) survives(ctx context.Context, b absorb.Bucket, row catalog.ChainRow, last segment.Start) (bool, error) {
	snapshot := last
	if last.ProducersFrom != 0 {
		var err error
		if _, snapshot, err = readStart(ctx, b, row.Chain, last.ProducersFrom); err != nil && !objread.IsLost(err) {
			return false, err
		}
		// Void slots move segments to other positions.
		if snapshot.ID != last.ProducersFrom || snapshot.ProducersFrom != 0 || snapshot.Term != last.Term {
			return false, nil
		}
	}
	needed, err := w.needsCheckpoint(ctx, b, row, snapshot.Producers)
	return !needed, err
}

// save advances the checkpoint to the chain's end, if that is needed. table is the recent table there.
func (w WindowPolicy) save(ctx context.Context, cat catalog.SlotPager, b absorb.Bucket, row catalog.ChainRow, table *segment.Producers) error {
	recent := producerwindow.RecentOf(table)
	if needed, err := w.needsCheckpoint(ctx, b, row, recent.Producers); err != nil || !needed {
		return err
	}
	stored, err := Window(ctx, cat, b, WindowRequest{Limits: w.Limits, Row: beforeDeletion(row), Recent: recent, End: row.NextSeq})
	if err != nil {
		return err
	}
	body := stored.Table.Encode(producerwindow.Position{Next: row.NextSeq, Slot: row.AbsorbedEnd})
	return producerwindow.Write(ctx, b.Set.First(), row.Chain, body)
}
