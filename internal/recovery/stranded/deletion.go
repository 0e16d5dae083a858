package stranded

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// Deletion orders a delete against rows that the catalog did not have at the time. Positions cannot
// do that if the stream has no later row: it then looks the same as one deleted before those rows
// were written. The zero Deletion covers nothing.
type Deletion struct {
	// Epoch and Term are those of the stream's shard at the deletion.
	Epoch segment.Epoch `json:"epoch"`
	Term  segment.Term  `json:"term"`
	// Unpublished is the shard's first unpublished seq, if that term's lease had expired.
	Unpublished segment.Seq `json:"unpublished,omitempty"`
}

// Covers reports whether the deletion came after all rows of a term that were stranded from fork on.
func (d Deletion) Covers(fork segment.Pos, term segment.Term) bool {
	if fork.Epoch != d.Epoch {
		return fork.Epoch < d.Epoch
	}
	if term != d.Term {
		return term < d.Term
	}
	// Within its own term, a deletion is known to be later only if the lease had expired.
	return fork.Seq <= d.Unpublished
}

// Merge returns the deletion that covers what either of two in one shard does.
func (d Deletion) Merge(o Deletion) Deletion {
	switch cmp.Or(cmp.Compare(d.Epoch, o.Epoch), cmp.Compare(d.Term, o.Term)) {
	case -1:
		return o
	case 0:
		d.Unpublished = max(d.Unpublished, o.Unpublished)
	}
	return d
}

// Record is what is stored about the deletes of one name.
type Record struct {
	Deletion
	// End is the position after the last row of the stream, once that is forgotten.
	End segment.Pos `json:"end,omitzero"`
	// Shards is set if the catalog has no stream of this name, with which the record would be
	// removed. The name then belongs to Shard of that many in the deletion's epoch.
	Shard  segment.Shard `json:"shard,omitempty"`
	Shards uint32        `json:"shards,omitempty"`
	// Trims are the trims by time that ran while a disk was outstanding, at most one per Deletion.
	Trims []timeTrim `json:"trims,omitempty"`
	// Offsets are such trims of a partition by offset.
	Offsets []offsetTrim `json:"offsets,omitempty"`

	Hash    string    `json:"-"` // of the name
	Version int64     `json:"-"` // 0 if it is not stored
	Updated time.Time `json:"-"`
}

const hashBytes = 16

// Hash stands for a name in keys, so that no record retains one that was purged.
func Hash(name string) string {
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:hashBytes])
}

// Detach notes that the catalog has no stream of the record's name.
func (r *Record) Detach(name string, epochs []catalog.Topology) {
	r.Shards = 1 // a deletion can name an epoch that does not exist yet
	if top := catalog.EpochIn(epochs, r.Epoch); top != nil {
		r.Shards = top.Shards
	}
	r.Hash, r.Shard = Hash(name), segment.ShardOf(name, r.Shards)
}

// Put is the change that stores the record.
func (r *Record) Put() catalog.StateChange {
	value, _ := json.Marshal(r) // no field can fail to encode
	return catalog.StateChange{Key: statetable.Deleted + r.Hash, Value: value, Expect: r.Version}
}

// Remove is the change that deletes the record.
func (r *Record) Remove() catalog.StateChange {
	return catalog.StateChange{Key: statetable.Deleted + r.Hash, Expect: r.Version, Delete: true}
}

func decodeRecord(stored *catalog.StateRecord) (Record, error) {
	r := Record{Hash: strings.TrimPrefix(stored.Key, statetable.Deleted), Version: stored.Version, Updated: stored.Updated}
	if err := json.Unmarshal(stored.Value, &r); err != nil {
		return r, unreadable(stored.Key, err)
	}
	return r, nil
}

func recordOf(ctx context.Context, state catalog.StateStore, stream string) (Record, error) {
	hash := Hash(stream)
	stored, err := state.GetState(ctx, statetable.Deleted+hash)
	if errors.Is(err, catalog.ErrNotFound) {
		return Record{Hash: hash}, nil
	}
	if err != nil {
		return Record{}, err
	}
	return decodeRecord(&stored)
}

// Deleted sums up the recorded deletes that apply to a stream.
type Deleted struct {
	Deletion             // by its name or a prefix of it
	End      segment.Pos // as in Record
	// Possible covers the deletes of prefixes that are no longer known.
	Possible Deletion
}

// DeletionOf returns the recorded deletes of a stream, or zero.
func DeletionOf(ctx context.Context, state catalog.StateStore, stream string) (Deleted, error) {
	forced, err := forcedDeletion(ctx, state, stream) // first, because the other records replace it
	if err != nil {
		return Deleted{}, err
	}
	r, err := recordOf(ctx, state, stream)
	d := Deleted{Deletion: r.Merge(forced), End: r.End}
	if err == nil {
		err = d.addPrefixes(ctx, state, stream)
	}
	if err != nil {
		return d, fmt.Errorf("check whether the stream was deleted: %w", err)
	}
	return d, nil
}

// HasRecord reports whether a delete or trim of this very name is recorded. It is for messages, so an error means no.
func HasRecord(ctx context.Context, state catalog.StateStore, stream string) bool {
	r, err := recordOf(ctx, state, stream)
	return err == nil && r.Version != 0
}

// EachRecord visits the records of all names, and counts those of prefixes.
func EachRecord(ctx context.Context, state catalog.StateStore, visit func(Record)) (prefixes int, _ error) {
	for after, more := "", true; more; {
		page, err := state.ListState(ctx, statetable.Deleted, after, 0)
		if err != nil {
			return 0, err
		}
		for i := range page.Records {
			if after = page.Records[i].Key; len(after) != len(statetable.Deleted)+2*hashBytes {
				prefixes++
				continue
			}
			r, err := decodeRecord(&page.Records[i])
			if err != nil {
				return 0, err
			}
			visit(r)
		}
		more = page.More
	}
	return prefixes, nil
}
