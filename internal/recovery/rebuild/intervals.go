package rebuild

import (
	"cmp"
	"slices"
	"sort"

	"github.com/strandline/strandline/segment"
)

// interval is the seqs from first up to, but not including, next.
type interval struct{ first, next segment.Seq }

func (i interval) size() uint64 { return uint64(max(i.next, i.first) - i.first) }

type intervals []interval

// merged sorts the intervals and joins those that touch, in place.
func (all intervals) merged() intervals {
	slices.SortFunc(all, func(a, b interval) int { return cmp.Compare(a.first, b.first) })
	out := all[:0]
	for _, i := range all {
		if n := len(out) - 1; n >= 0 && i.first <= out[n].next {
			out[n].next = max(out[n].next, i.next)
		} else if i.size() > 0 {
			out = append(out, i)
		}
	}
	return out
}

// gaps returns the parts of in that merged intervals do not cover.
func (all intervals) gaps(in interval) (out intervals) {
	for _, i := range all[sort.Search(len(all), func(n int) bool { return all[n].next > in.first }):] {
		if i.first >= in.next {
			break
		}
		if i.first > in.first {
			out = append(out, interval{in.first, i.first})
		}
		in.first = i.next
	}
	if in.size() > 0 {
		out = append(out, in)
	}
	return out
}

func (all intervals) size() (n uint64) {
	for _, i := range all {
		n += i.size()
	}
	return n
}
