package topic

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// endKeys is followed by a stream's name.
const endKeys = statetable.Kafka + "ends/"

// End is where a partition ends. Numbering falls back on the saved one when no row remains, and
// ignores the rows up to its Last. Only the end of absorbed rows may be saved, because a takeover
// can reuse other positions.
type End struct {
	// Last is the position of the last row, which may be deleted. It is zero if there was none.
	Last segment.Pos `json:"last"`
	// Next is the offset of the next row. It is 0 after the topic's deletion.
	Next int64 `json:"next"`
	// Loss is the latest loss whose gap was added to Next, so that it is not added twice.
	Loss segment.Pos `json:"loss,omitzero"`
	// LossTerm is that loss's Term.
	LossTerm segment.Term `json:"loss_term,omitzero"`
	// Skipped is the latest gap that was left because the last rows were deleted or lost before
	// their end was saved. A consumer that had read them all is somewhere in it.
	Skipped Gap `json:"skipped,omitzero"`
	// Imported means that Next comes from an import and no row shows it. It is the partition's first
	// offset, or the first of lost rows that the importer copies again.
	Imported bool `json:"imported,omitempty"`
	// RefillTo is an upper bound of the offsets of those lost rows. It is 0 once Next has reached it.
	RefillTo int64 `json:"refill_to,omitempty"`
	// LostTo is like RefillTo, but counts only offsets that are known to have been used.
	LostTo int64 `json:"lost_to,omitempty"`
	// RefillDeleted means that the lost rows were deleted before the importer had copied them again.
	RefillDeleted bool `json:"-"`
	// Journaled means that a rebuild restores Skipped and Imported. It is set only while no row follows the gap.
	Journaled bool `json:"journaled,omitempty"`
	// Trimmed describes a later row that an older release deleted as it absorbed its slot. It was saved before that,
	// so it counts only once the catalog has the row.
	Trimmed TrimmedRow `json:"trimmed,omitzero"`
}

// TrimmedRow is a row's position, and the offset after it.
type TrimmedRow struct {
	At   segment.Pos `json:"at"`
	Next int64       `json:"next"`
}

// HasUnsavedGap reports whether e directly follows a gap that a rebuild would not restore.
func (e End) HasUnsavedGap() bool {
	followsGap := e.Imported || e.Next > 0 && e.Skipped.To == e.Next
	return followsGap && !e.Journaled
}

// Gap is the offsets in [From, To).
type Gap struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

func (g Gap) has(offset int64) bool { return g.From <= offset && offset < g.To }

// EndKey returns the key of a partition's saved End.
func EndKey(stream string) string { return endKeys + stream }

// Put returns the change that saves e.
func (e End) Put(stream string, expect int64) catalog.StateChange {
	value, _ := json.Marshal(e) // no field can fail to encode
	return catalog.StateChange{Key: EndKey(stream), Value: value, Expect: expect}
}

// LoadEnd returns a partition's saved End and the record's version. Both are zero if there is none.
func LoadEnd(ctx context.Context, state catalog.StateStore, stream string) (e End, version int64, err error) {
	version, err = statetable.Load(ctx, state, EndKey(stream), &e)
	return e, version, err
}

// SaveEnd saves e, unless the saved End is at the same or a later row.
func SaveEnd(ctx context.Context, state catalog.StateStore, stream string, e End) error {
	return SaveEnds(ctx, state, map[string]End{stream: e})
}

// SaveEnds is SaveEnd for up to Page streams in one transaction.
func SaveEnds(ctx context.Context, state catalog.StateStore, ends map[string]End) error {
	return saveOver(ctx, state, ends, func(saved, e End) bool { return saved.Last.Less(e.Last) })
}

// IgnoreRowsThrough moves a partition's saved End past the rows of an earlier topic of its name.
// The next offset is then what it would be without those rows. Record all losses first.
func IgnoreRowsThrough(ctx context.Context, state catalog.StateStore, stream string, last segment.Pos) error {
	var passed lossList
	name, _, _ := PrefixOf(stream).Parse(stream)
	if _, err := statetable.Load(ctx, state, LossKey(name), &passed); err != nil {
		return err
	}
	passed = slices.DeleteFunc(passed, func(l storedLoss) bool { return last.Less(l.At) })
	return updateEnds(ctx, state, map[string]End{stream: {}}, func(saved, _ End) (End, bool) {
		moved := saved.skipLosses(stream, passed)
		moved.Last = last
		return moved, saved.Last.Less(last)
	})
}

// SaveGap is SaveEnd, but also writes if the saved End is after the same gap.
func SaveGap(ctx context.Context, state catalog.StateStore, stream string, e End) error {
	return SaveGaps(ctx, state, map[string]End{stream: e})
}

// SaveGaps is SaveGap for up to Page streams in one transaction.
func SaveGaps(ctx context.Context, state catalog.StateStore, ends map[string]End) error {
	return saveOver(ctx, state, ends, func(saved, e End) bool {
		sameImport := saved.Imported == e.Imported && (!e.Imported || saved.Next == e.Next)
		return saved.Last.Less(e.Last) || saved.Last == e.Last && saved.Skipped == e.Skipped && sameImport
	})
}

func saveOver(ctx context.Context, state catalog.StateStore, ends map[string]End, replaces func(saved, e End) bool) error {
	return updateEnds(ctx, state, ends, func(saved, e End) (End, bool) {
		e.Trimmed = TrimmedRow{}
		if e.Last.Less(saved.Trimmed.At) {
			e.Trimmed = saved.Trimmed
		}
		return e, replaces(saved, e)
	})
}

func updateEnds(ctx context.Context, state catalog.StateStore, ends map[string]End, merge func(saved, e End) (_ End, write bool)) error {
	streams, keys := slices.Sorted(maps.Keys(ends)), make([]string, len(ends))
	for i, stream := range streams {
		keys[i] = EndKey(stream)
	}
	return statetable.UpdateAll(ctx, state, keys, func(i int, saved *End, _ bool) (write bool, _ error) {
		*saved, write = merge(*saved, ends[streams[i]])
		return write, nil
	})
}
