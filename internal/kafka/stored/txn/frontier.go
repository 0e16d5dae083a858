package txn

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// Frontier separates the transactions of a lane that had ended at some moment from the others.
// In the zero value, none has.
type Frontier struct {
	Open []Number // in order
	Next Number
}

// Frontier returns the head's frontier.
func (h *Head) Frontier() Frontier {
	f := Frontier{Next: h.Next}
	for _, r := range h.Open {
		f.Open = append(f.Open, r.Number)
	}
	return f
}

// Ended reports whether a transaction of this lane had an outcome.
func (f Frontier) Ended(n Number) bool {
	_, open := slices.BinarySearch(f.Open, n)
	return !open && n < f.Next
}

// ReadRangesSince returns, in order, the ranges of the transactions that have ended in a head and had not
// at an earlier frontier. It reads no older range, however long a transaction stays open.
func ReadRangesSince(ctx context.Context, state catalog.StateStore, was Frontier, now *Head) (ranges []Range, _ error) {
	var keys []string
	for _, n := range was.Open {
		if now.Ended(n) {
			keys = append(keys, n.key(RangeKeys))
		}
	}
	found, err := statetable.GetStates(ctx, state, keys)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		stored, hidden := found[key]
		if !hidden {
			continue
		}
		r, err := decode[Range](stored)
		if err != nil {
			return nil, err
		}
		ranges = append(ranges, r)
	}
	if now.Next == was.Next {
		return ranges, nil
	}
	later, err := ReadRanges(ctx, state, now.Lane, was.Next)
	if err != nil {
		return nil, err
	}
	return append(ranges, slices.DeleteFunc(later, func(r Range) bool { return !now.Ended(r.Last) })...), nil
}

// mergeRanges joins two ordered lists without modifying them.
func mergeRanges(known, added []Range) []Range {
	if len(added) == 0 {
		return known
	}
	merged := make([]Range, 0, len(known)+len(added))
	for _, r := range added {
		i := rangeAt(known, r.Last)
		merged, known = append(append(merged, known[:i]...), r), known[i:]
	}
	return append(merged, known...)
}
