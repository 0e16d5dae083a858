package erasure

import (
	"math"

	"github.com/strandline/strandline/segment"
)

// Filter is Seqs.Has for a reader that asks about row after row. It remembers the distance to the next
// erased row, so most rows cost one comparison. The zero value has no seq.
type Filter struct {
	seqs  Seqs
	from  segment.Seq
	clear segment.Seq // how many seqs from there on are not erased
}

// Filter returns a filter of the set.
func (s Seqs) Filter() Filter { return Filter{seqs: s} }

// Has reports whether the set has a seq.
func (f *Filter) Has(seq segment.Seq) bool { return seq-f.from >= f.clear && f.seek(seq) }

func (f *Filter) seek(seq segment.Seq) bool {
	next, _, ok := f.seqs.Next(seq)
	if !ok {
		next = math.MaxUint64
	}
	f.from, f.clear = seq, next-seq
	return ok && next == seq
}
