package slotread

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/absorb"
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// SaveProducers stores the chain's producer table if deleting its condemned slots would lose it.
// Corrupt slots do not prevent their own deletion: whatever can be read is saved.
func SaveProducers(ctx context.Context, b absorb.Bucket, row catalog.ChainRow) error {
	if safe, err := snapshotSurvives(ctx, b, row); err != nil || safe {
		return err
	}
	table, err := Producers(ctx, b, row)
	if err != nil && !segment.IsStructural(err) {
		return err
	}
	if table.Len() == 0 {
		return nil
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
func snapshotSurvives(ctx context.Context, b absorb.Bucket, row catalog.ChainRow) (bool, error) {
	if row.Condemned >= row.AbsorbedEnd {
		return false, nil
	}
	var start segment.Start
	last, err := absorb.Read(ctx, b, row.Chain, row.AbsorbedEnd-1)
	if err == nil {
		start, err = NewChunks(ctx, b.Set.First(), last.Key, &segment.Footer{Chunks: last.Footer.Chunks[:1]}).Start()
	}
	switch {
	case segment.IsStructural(err), errors.Is(err, objstore.ErrNotFound):
		return false, nil
	case err != nil:
		return false, err
	case last.Footer.Slot.UUID != row.LastUUID, last.Footer.Slot.Fence && len(start.Producers) == 0:
		return false, nil
	}
	// A segment's position is never below its ID.
	return start.ProducersFrom == 0 || start.ProducersFrom >= row.Condemned, nil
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
