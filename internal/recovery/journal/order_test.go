package journal

import (
	"context"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// withSequence emulates the version sequence of PostgreSQL.
type withSequence struct {
	catalog.Catalog
	catalog.NoServer
}

func (s withSequence) Server() catalog.Server { return s }

func (withSequence) HasSequence() bool { return true }

func (s withSequence) RaiseStateVersion(ctx context.Context, floor int64) error {
	for {
		records, err := s.UpdateState(ctx, catalog.StateChange{Key: "sequence", Expect: catalog.AnyVersion})
		if err != nil || records[0].Version >= floor {
			return err
		}
	}
}

func TestEntriesNumberedTooLowAreReplaced(t *testing.T) {
	t.Parallel()
	const highest = 500
	ctx, lists := t.Context(), 0
	x := tierWith(t, func(c faultstore.Call) faultstore.Fault {
		if c.Op == objstore.OpList {
			lists++
		}
		return faultstore.Fault{}
	})
	x.Slot(tiertest.Write{Stream: "before", Rows: 1}, tiertest.Write{Stream: "after", Rows: 1})
	earlier := New(x.Catalog, x.Classes)
	ok(t, earlier.Maintain(ctx))
	body, _, err := x.Store.ReadAll(ctx, x.Keys(segment.KeyJournal)[0], MaxRecordBytes)
	ok(t, err)
	x.Put(segment.JournalKey(0, highest, CheckpointPart), body) // from before the move
	_, err = earlier.Catalog().DeleteStream(ctx, "before")
	ok(t, err)
	ok(t, earlier.Maintain(ctx))

	upgraded := func() *Journal { return New(withSequence{Catalog: x.Catalog}, x.Classes) }
	newest := func() (segment.Key, *Record) {
		keys := x.Keys(segment.KeyJournal)
		k, err := segment.ParseKey(keys[len(keys)-1])
		ok(t, err)
		body, _, err := x.Store.ReadAll(ctx, k.String(), MaxRecordBytes)
		ok(t, err)
		r, err := Decode(body)
		ok(t, err)
		return k, r
	}
	_, err = upgraded().Catalog().DeleteStream(ctx, "after")
	ok(t, err)
	if k, _ := newest(); k.N <= highest {
		t.Errorf("a new delete ranks below entry %d", k.N)
	}
	ok(t, upgraded().Maintain(ctx))
	if k, r := newest(); k.ID != CheckpointPart || len(r.Streams) != 2 || !r.Streams[0].Deleted || !r.Streams[1].Deleted {
		t.Errorf("the newest entry is %s with %+v, want a checkpoint with both deletes", k, r.Streams)
	}
	lists = 0
	if ok(t, upgraded().WriteCheckpoint(ctx)); lists != 0 {
		t.Errorf("%d listings after the repair", lists)
	}
}
