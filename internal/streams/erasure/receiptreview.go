package erasure

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// The reasons for which CheckReview refuses.
var (
	ErrOtherSearch = errors.New("no receipt with this reference is for the same selection, values and options")
	ErrNotListed   = errors.New("the review would keep rows that the earlier request has not listed")
)

// Listing describes the uncertain and unreadable rows of a search, in a size that does not grow with them.
type Listing struct {
	Fingerprint uint32 `json:"fingerprint"`
	Uncertain   uint64 `json:"uncertain,omitempty"`
	Unreadable  uint64 `json:"unreadable,omitempty"`
	// Ends has the last of those rows in each chain. Any row up to it was stored before the search.
	Ends []chainEnd `json:"ends,omitempty"`
}

type chainEnd struct {
	Epoch segment.Epoch `json:"epoch"`
	Shard segment.Shard `json:"shard"`
	Seq   segment.Seq   `json:"seq"`
}

func byChain(a, b chainEnd) int {
	return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Shard, b.Shard))
}

// listing is zero if the search has left nothing to review.
func (s *Search) listing(receiptID string) Listing {
	if s.Uncertain+s.Unreadable == 0 {
		return Listing{}
	}
	last := maps.Clone(s.DamagedTo)
	for i := range s.Kept {
		raise(&last, s.Kept[i].Chain, s.Kept[i].Seqs.Last())
	}
	l := Listing{Fingerprint: s.fingerprint(receiptID), Uncertain: s.Uncertain, Unreadable: s.Unreadable}
	for c, seq := range last {
		l.Ends = append(l.Ends, chainEnd{c.Epoch, c.Shard, seq})
	}
	slices.SortFunc(l.Ends, byChain)
	return l
}

func (l *Listing) equal(other *Listing) bool {
	return l.Fingerprint == other.Fingerprint && l.Uncertain == other.Uncertain && l.Unreadable == other.Unreadable && slices.Equal(l.Ends, other.Ends)
}

// covers reports whether a later search has no more rows, and none that was stored after these.
func (l *Listing) covers(later *Listing) bool {
	isNew := func(end chainEnd) bool {
		i, found := slices.BinarySearchFunc(l.Ends, end, byChain)
		return !found || end.Seq > l.Ends[i].Seq
	}
	return later.Uncertain <= l.Uncertain && later.Unreadable <= l.Unreadable && !slices.ContainsFunc(later.Ends, isNew)
}

// CheckReview returns nil if the request repeats the search of a receipt that it refers to, and that
// search has listed every row that s keeps.
func CheckReview(ctx context.Context, state catalog.StateStore, request *Receipt, s *Search) error {
	receipts, err := Find(ctx, state, request.Reference)
	if err != nil {
		return err
	}
	refusal := ErrOtherSearch
	for i := range receipts {
		r := &receipts[i]
		if r.Kind != request.Kind || r.Selection != request.Selection {
			continue
		}
		if known := r.Coverage.Listed.Fingerprint; known != 0 && known != s.fingerprint(r.ID) {
			continue
		}
		listed, err := r.hasListed(ctx, state, s)
		if err != nil {
			return err
		}
		if listed {
			return nil
		}
		refusal = ErrNotListed
	}
	return refusal
}

// hasListed compares the positions where the receipt has them, and otherwise the rows' age and number.
func (r *Receipt) hasListed(ctx context.Context, state catalog.StateStore, s *Search) (bool, error) {
	c, now := &r.Coverage, s.listing(r.ID)
	if c.Listed.Fingerprint == 0 { // it has listed nothing, or is of release 0.7.0, which recorded only a count
		return s.Uncertain+s.Unreadable <= c.Unclassified+c.Review.Rows, nil
	}
	if !c.Listed.covers(&now) {
		return false, nil
	}
	// Age proves nothing for the streams that a limited token could not search.
	sameStreams := !c.Limited || slices.Equal(c.LimitedTo, s.LimitedTo)
	kept, err := loadKept(ctx, state, r.ID)
	if err != nil {
		return false, err
	}
	if len(kept) == 0 {
		return sameStreams || len(now.Ends) == 0, nil
	}
	allKept := removeErased(slices.Clone(s.Kept), kept) == s.Uncertain
	return allKept && (sameStreams || s.Unreadable == 0), nil
}
