package journal

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// WriteCheckpoint writes an entry that holds everything, and deletes nothing.
func (j *Journal) WriteCheckpoint(ctx context.Context) error {
	var cut *cutSummary
	err := j.write(ctx, true, func(e *entry) (err error) {
		if err = e.addEverything(ctx); err == nil {
			cut, err = j.addCheckpointCut(ctx, e)
		}
		return err
	})
	if err != nil || cut == nil {
		return err
	}
	return j.logCut(ctx, cut)
}

// Checkpoint writes a checkpoint and deletes the entries before the previous one. What
// remains is enough for a rebuild even if one of the two checkpoints is lost.
func (j *Journal) Checkpoint(ctx context.Context) error {
	_, err := j.checkpoint(ctx)
	return err
}

// checkpoint keeps older entries while a rebuild may have to go back to their cuts, because mirrored rows
// are unpublished. It then returns the number of the previous checkpoint.
func (j *Journal) checkpoint(ctx context.Context) (unproven uint64, _ error) {
	records, keep, err := j.list(ctx)
	if err != nil {
		return 0, err
	}
	log, err := readCutLog(ctx, witness.RegisteredOnly(j.cat))
	if err != nil {
		return 0, err
	}
	if err := j.WriteCheckpoint(ctx); err != nil {
		return 0, err
	}
	if log.Last.Entry != 0 && log.Proven.Entry < keep.N {
		unproven, keep.N = keep.N, 0
		for i := range records {
			if k, err := segment.ParseKey(records[i].Key); err == nil && k.ID == CheckpointPart && k.Revision == keep.Revision && k.N <= log.Proven.Entry {
				keep.N = max(keep.N, k.N)
			}
		}
	}
	return unproven, j.deleteBefore(ctx, records, keep)
}

// replacingKey holds the replacement that waits for mirrored rows to be published.
const replacingKey = statetable.Journal + "replacing"

type replacement struct {
	Request    int64  `json:"request"`
	Checkpoint uint64 `json:"checkpoint"` // the first entry to keep
}

// Replace deletes every entry that existed at the first call with this request number. If it reports
// false, mirrored rows must be published first; call it again later.
func (j *Journal) Replace(ctx context.Context, request int64) (done bool, _ error) {
	stored, err := j.cat.GetState(ctx, replacingKey)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return false, err
	}
	var r replacement
	if json.Unmarshal(stored.Value, &r) == nil {
		log, err := readCutLog(ctx, witness.RegisteredOnly(j.cat))
		if err != nil || log.Last.Entry != 0 && log.Proven.Entry < r.Checkpoint {
			return false, err
		}
		if r.Request == request {
			return true, j.Checkpoint(ctx)
		}
	}
	for range 2 { // the journal keeps two checkpoints
		if r.Checkpoint, err = j.checkpoint(ctx); err != nil {
			return false, err
		}
	}
	if r.Checkpoint == 0 {
		return true, nil
	}
	value, _ := json.Marshal(replacement{request, r.Checkpoint}) // no field can fail to encode
	_, err = j.cat.UpdateState(ctx, catalog.StateChange{Key: replacingKey, Value: value, Expect: catalog.AnyVersion})
	return false, err
}

func (j *Journal) deleteBefore(ctx context.Context, records []objstore.Info, keep segment.Key) error {
	first := segment.JournalKey(keep.Revision, keep.N, 0)
	var replaced []string
	for i := range records {
		if records[i].Key < first {
			replaced = append(replaced, records[i].Key)
		}
	}
	if len(replaced) == 0 {
		return nil
	}
	slices.Sort(replaced)
	results, err := j.store.Delete(ctx, replaced)
	for _, r := range results {
		if r.Err != nil {
			return fmt.Errorf("delete %s: %w", r.Key, r.Err)
		}
	}
	return err
}
