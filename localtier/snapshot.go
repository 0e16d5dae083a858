package localtier

import (
	"context"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// A takeover rebuilds a large producer table from the last slot with a snapshot of it and
// the slots after that. So when that slot is condemned and later ones are not, the writer
// publishes a new snapshot, well within the grace before the deletion.
// Without a running writer, the auditor saves the table instead (slotread.SaveProducers).

// snapshotFloor is the first slot that is not known to be condemned.
type snapshotFloor struct{ condemned atomic.Uint64 }

func (f *snapshotFloor) raise(condemned segment.ID) {
	for {
		old := f.condemned.Load()
		if uint64(condemned) <= old || f.condemned.CompareAndSwap(old, uint64(condemned)) {
			return
		}
	}
}

// usable reports whether a segment's slot is certainly not condemned. Void slots move
// segments only to positions above their IDs.
func (f *snapshotFloor) usable(id segment.ID) bool { return uint64(id) >= f.condemned.Load() }

// renewSnapshot publishes an empty segment with the producer table if the newest segment
// depends on a condemned slot and will outlast it.
func (s *shardLog) renewSnapshot(ctx context.Context, row *catalog.ChainRow) error {
	s.snapshots.raise(row.Condemned)
	st := s.wal.State()
	from := st.Start.ProducersFrom
	allCondemned := row.Condemned >= row.AbsorbedEnd && row.LastUUID == st.UUID
	if from == 0 || s.snapshots.usable(from) || allCondemned || s.progress.over.Load() {
		return nil
	}
	rolled, err := s.Roll(ctx, st.Segment)
	if rolled {
		_, err = s.wal.SealEmpty(context.WithoutCancel(ctx))
	}
	return err
}
