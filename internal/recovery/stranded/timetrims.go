package stranded

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// timeTrim is a trim by time. It reaches the stranded rows that Deletion covers, unless it stopped before them.
type timeTrim struct {
	Deletion
	Before time.Time   `json:"before"`
	Kept   segment.Pos `json:"kept"` // the published row at which it stopped
}

// RecordTimeTrim follows a trim by time that stopped at kept. Last is zero for an unknown stream.
func RecordTimeTrim(ctx context.Context, cat catalog.Catalog, s *catalog.Stream, before time.Time, kept segment.Pos) error {
	owners, err := lookUpOwners(ctx, cat)
	if err != nil {
		return notRecorded(err)
	}
	o, err := owners.of(ctx, s.Name)
	if err != nil {
		return notRecorded(err)
	}
	// A row's time is within these limits, and JSON cannot encode every other.
	epoch := time.Unix(0, 0).UTC()
	before = epoch.Add(before.Sub(epoch))
	return updateRecord(ctx, cat, Name(s.Name), func(r *Record, _ bool) {
		r.Trims = slices.DeleteFunc(r.Trims, func(t timeTrim) bool { return !t.Before.After(before) && t.Merge(o.Deletion) == o.Deletion })
		if i := slices.IndexFunc(r.Trims, func(t timeTrim) bool { return t.Deletion == o.Deletion }); i < 0 {
			r.Trims = append(r.Trims, timeTrim{o.Deletion, before, kept})
		} else if r.Trims[i].Kept.Less(kept) {
			r.Trims[i].Kept = kept
		}
		owners.add(r, s, Deletion{})
	})
}

// Cutoff is how far the recorded trims of a stream reach into some stranded rows. Zero values reach none.
type Cutoff struct {
	Time   time.Time
	Offset int64
}

// TrimmedBefore returns the latest time and the highest offset of the trims that reach a term's rows from fork on.
func TrimmedBefore(ctx context.Context, state catalog.StateStore, stream string, fork segment.Pos, term segment.Term) (Cutoff, error) {
	r, err := recordOf(ctx, state, stream)
	before := Cutoff{Offset: r.offsetFor(fork, term)}
	for _, t := range r.Trims {
		if t.Covers(fork, term) && !t.Kept.Less(fork) && t.Before.After(before.Time) {
			before.Time = t.Before
		}
	}
	return before, err
}
