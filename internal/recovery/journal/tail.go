package journal

import (
	"context"
	"errors"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Tail lets a process that cannot reach the catalog learn of the changes that others acknowledge.
type Tail struct {
	stores objstore.Set
	after  string
	read   map[string]bool // a cursor would not do, because concurrent entries appear in any order
}

// NewTail follows the entries of all commits after a read of NumberKey that returned this version.
func NewTail(classes objstore.Classes, generation uint32, version int64) *Tail {
	after := segment.JournalKey(generation, uint64(version), CheckpointPart)
	return &Tail{stores: classes[string(segment.ClassStandard)], after: after, read: map[string]bool{}}
}

// Read visits the state records that have appeared since the last call. It costs one listing, and a GET
// for each new journal record.
func (t *Tail) Read(ctx context.Context, visit func(State)) (failed error) {
	if len(t.stores) == 0 {
		return nil
	}
	listed := map[string]bool{}
	for info, err := range t.stores.First().List(ctx, segment.JournalPrefix, t.after) {
		if err != nil {
			return err
		}
		if !t.read[info.Key] {
			if err := t.readRecord(ctx, info.Key, visit); err != nil {
				failed = err // it must not hide the later records
				continue
			}
		}
		t.read[info.Key], listed[info.Key] = true, true
	}
	t.read = listed
	return failed
}

func (t *Tail) readRecord(ctx context.Context, key string, visit func(State)) error {
	body, _, err := t.stores.First().ReadAll(ctx, key, MaxRecordBytes)
	if errors.Is(err, objstore.ErrNotFound) { // a checkpoint has replaced it
		return nil
	}
	if err != nil {
		return err
	}
	record, err := Decode(body)
	if err != nil {
		return err
	}
	for _, s := range record.State {
		visit(s)
	}
	return nil
}
