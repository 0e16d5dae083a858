package slotread

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// SaveProducers stores the chain's producer table and window if deleting its condemned slots would lose them.
// Corrupt slots do not prevent their own deletion: whatever can be read is saved.
func SaveProducers(ctx context.Context, cat catalog.SlotPager, b absorb.Bucket, row catalog.ChainRow, window WindowPolicy) error {
	last, tableSurvives, err := snapshotSurvives(ctx, b, row)
	if err != nil {
		return err
	}
	if tableSurvives {
		if safe, err := window.survives(ctx, b, row, last); err != nil || safe {
			return err
		}
	}
	table, err := Producers(ctx, cat, b, beforeDeletion(row))
	if err != nil && !segment.IsStructural(err) {
		return err
	}
	if table.Len() == 0 {
		return nil
	}
	// The window comes first, because its replay may need the table that was saved before.
	if err := window.save(ctx, cat, b, row, table); err != nil || tableSurvives {
		return err
	}
	saved, etag, err := readSaved(ctx, b, row.Chain)
	if err != nil && !segment.IsStructural(err) {
		return err
	}
	if saved != nil && saved.Segment >= row.AbsorbedEnd-1 {
		return nil // never replace a newer table
	}
	body, err := segment.EncodeProducerRecord(segment.ProducerRecord{
		Segment: row.AbsorbedEnd - 1, UUID: row.LastUUID,
		Producers: table.List(), Digests: table.Digests(),
	})
	if err != nil {
		return err
	}
	_, err = b.Set.First().PutIfMatch(ctx, segment.ProducersKey(row.Chain), body, etag)
	return err
}

// snapshotSurvives reports whether the last slot's table is in a slot that is not condemned.
// That is the normal case for an active shard, and reads no rows.
// It also returns that slot's SegmentStart.
func snapshotSurvives(ctx context.Context, b absorb.Bucket, row catalog.ChainRow) (segment.Start, bool, error) {
	if row.Condemned >= row.AbsorbedEnd {
		return segment.Start{}, false, nil
	}
	last, start, err := readStart(ctx, b, row.Chain, row.AbsorbedEnd-1)
	switch {
	case objread.IsLost(err):
		return start, false, nil
	case err != nil:
		return start, false, err
	case last.UUID != row.LastUUID, last.Next != row.NextSeq, last.Fence && len(start.Producers) == 0:
		return start, false, nil
	}
	// A segment's position is never below its ID.
	return start, start.ProducersFrom == 0 || start.ProducersFrom >= row.Condemned, nil
}

func readStart(ctx context.Context, b absorb.Bucket, chain segment.Chain, at segment.ID) (*segment.Slot, segment.Start, error) {
	slot, err := absorb.Read(ctx, b, chain, at)
	if err != nil {
		return nil, segment.Start{}, err
	}
	start, err := NewChunks(ctx, b.Set.First(), slot.Key, &segment.Footer{Chunks: slot.Footer.Chunks[:1]}).Start()
	if err != nil {
		return nil, segment.Start{}, err
	}
	return slot.Footer.Slot, start, nil
}

// readSaved returns the saved table and its ETag, or nil if there is none.
func readSaved(ctx context.Context, b absorb.Bucket, chain segment.Chain) (*segment.ProducerRecord, string, error) {
	key := segment.ProducersKey(chain)
	body, info, err := b.Set.First().ReadAll(ctx, key, segment.MaxHeadBytes)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, "", nil
	}
	if err != nil {
		return nil, "", fmt.Errorf("read %s: %w", key, err)
	}
	saved, err := segment.DecodeProducerRecord(body)
	if err != nil {
		return nil, info.ETag, segment.InFile(err, key, 0)
	}
	return saved, info.ETag, nil
}
