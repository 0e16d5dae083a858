package stranded

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// offsetTrim is a trim of a partition by offset. It reaches the stranded rows that Deletion covers, if
// they start before Offset.
type offsetTrim struct {
	Deletion
	Offset int64 `json:"offset"`
}

// reachesAllOf reports whether t makes another trim redundant.
func (t offsetTrim) reachesAllOf(other offsetTrim) bool {
	return t.Offset >= other.Offset && t.Merge(other.Deletion) == t.Deletion
}

// OffsetCut deletes the records of a partition before an offset. Last is zero for an unknown stream.
type OffsetCut struct {
	Stream catalog.Stream
	Before int64
}

// RecordOffsetTrims records trims whose positions may not show salvage how far they reach.
func RecordOffsetTrims(ctx context.Context, cat catalog.Catalog, cuts []OffsetCut) error {
	owners, err := lookUpOwners(ctx, cat)
	if err != nil {
		return notRecorded(err)
	}
	var keys []string
	changes := map[string][]func(*Record){} // a request can name a partition twice
	for i := range cuts {
		s := &cuts[i].Stream
		o, err := owners.of(ctx, s.Name)
		if err != nil {
			return notRecorded(err)
		}
		key := string(Name(s.Name))
		if changes[key] == nil {
			keys = append(keys, key)
		}
		changes[key] = append(changes[key], func(r *Record) {
			r.addOffsetTrim(offsetTrim{o.Deletion, cuts[i].Before})
			owners.add(r, s, Deletion{})
		})
	}
	for page := range slices.Chunk(keys, catalog.MaxPage) {
		err := statetable.UpdateAll(ctx, cat, page, func(i int, r *Record, _ bool) (bool, error) {
			for _, change := range changes[page[i]] {
				change(r)
			}
			return true, nil
		})
		if err != nil {
			return notRecorded(err)
		}
	}
	return nil
}

func (r *Record) addOffsetTrim(added offsetTrim) {
	if slices.ContainsFunc(r.Offsets, func(t offsetTrim) bool { return t.reachesAllOf(added) }) {
		return
	}
	r.Offsets = append(slices.DeleteFunc(r.Offsets, added.reachesAllOf), added)
}

// offsetFor returns the highest offset of the trims that came after a term's rows from fork on, or zero.
func (r *Record) offsetFor(fork segment.Pos, term segment.Term) (offset int64) {
	for _, t := range r.Offsets {
		if t.Covers(fork, term) {
			offset = max(offset, t.Offset)
		}
	}
	return offset
}
