package volumes

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// Verdict says whether a volume can be deleted.
type Verdict string

const (
	// Safe volumes hold no row that the bucket lacks.
	Safe Verdict = "safe"
	// Keep volumes hold, or probably hold, the only copy of something.
	Keep Verdict = "keep"
	// Unknown volumes have not been checked since they were last used.
	Unknown Verdict = "unknown"
	// InUse volumes belong to a running writer.
	InUse Verdict = "in-use"
)

// Record is the state record of a volume.
type Record struct {
	ID      string `json:"-"`
	Version int64  `json:"-"`
	// Updated is the writer's start, or its stop if there is a verdict. It is stored only when another process changes the record.
	Updated time.Time `json:"updated,omitzero"`

	Address string `json:"address"`
	Dir     string `json:"dir"`
	// Run is the assign.Member.Run of an automatic writer.
	Run string `json:"run,omitempty"`
	// Verdict is empty until the writer has stopped.
	Verdict Verdict `json:"verdict,omitempty"`
	Reason  string  `json:"reason,omitempty"`
}

func (r Record) put() catalog.StateChange {
	value, _ := json.Marshal(r) // no field can fail to encode
	return catalog.StateChange{Key: statetable.Volumes + r.ID, Value: value, Expect: r.Version}
}

func (r Record) remove() catalog.StateChange {
	return catalog.StateChange{Key: statetable.Volumes + r.ID, Expect: r.Version, Delete: true}
}

// List returns the records, newest first. One that cannot be decoded has no verdict.
func List(ctx context.Context, state catalog.StateStore) ([]Record, error) {
	stored, err := catalog.AllState(ctx, state, statetable.Volumes)
	if err != nil {
		return nil, fmt.Errorf("list the writers' volumes: %w", err)
	}
	out := make([]Record, len(stored))
	for i, s := range stored {
		if json.Unmarshal(s.Value, &out[i]) != nil {
			out[i] = Record{}
		}
		out[i].ID, out[i].Version, out[i].Updated = strings.TrimPrefix(s.Key, statetable.Volumes), s.Version, cmp.Or(out[i].Updated, s.Updated)
	}
	slices.SortStableFunc(out, func(a, b Record) int { return b.Updated.Compare(a.Updated) })
	return out, nil
}

// Forget deletes the record of a volume, and reports whether there was one.
func Forget(ctx context.Context, state catalog.StateStore, id string) (bool, error) {
	records, err := List(ctx, state)
	i := slices.IndexFunc(records, func(r Record) bool { return r.ID == id })
	if i < 0 {
		return false, err
	}
	if _, err := state.UpdateState(ctx, records[i].remove()); err != nil {
		return false, fmt.Errorf("delete the record of volume %s: %w", id, err)
	}
	return true, nil
}

// maxRecords bounds the records of a deployment that keeps replacing its disks.
const maxRecords = 256

// obsolete selects, from records listed newest first, those that a start of self deletes. An earlier
// volume at its address must not stay listed as safe, because operators name volumes by their writers.
func obsolete(records []Record, self Record) (out []catalog.StateChange) {
	kept := 1
	for _, r := range records {
		switch {
		case r.ID == self.ID:
		case r.Verdict == Safe && r.Address == self.Address, kept >= maxRecords:
			out = append(out, r.remove())
		default:
			kept++
		}
	}
	return out[:min(len(out), catalog.MaxPage-1)]
}
