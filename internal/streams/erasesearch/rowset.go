package erasesearch

import (
	"cmp"
	"slices"

	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// rowSet collects positions of one stream. It is fastest if they ascend.
type rowSet struct {
	epochs []epochSeqs
	open   erasure.SeqsBuilder
	last   segment.Pos // of open; zero if that is empty
}

type epochSeqs struct {
	epoch segment.Epoch
	seqs  erasure.Seqs
}

func (r *rowSet) add(at segment.Pos) {
	if at.Epoch != r.last.Epoch || at.Seq <= r.last.Seq {
		r.close()
	}
	r.open.Add(at.Seq)
	r.last = at
}

func (r *rowSet) close() {
	if r.last != (segment.Pos{}) {
		r.addSeqs(r.last.Epoch, r.open.Seqs())
		r.open, r.last = erasure.SeqsBuilder{}, segment.Pos{}
	}
}

func (r *rowSet) addSeqs(epoch segment.Epoch, seqs erasure.Seqs) {
	if seqs.Count() == 0 {
		return
	}
	i, exists := slices.BinarySearchFunc(r.epochs, epoch, func(e epochSeqs, epoch segment.Epoch) int { return cmp.Compare(e.epoch, epoch) })
	if !exists {
		r.epochs = slices.Insert(r.epochs, i, epochSeqs{epoch: epoch})
	}
	r.epochs[i].seqs = r.epochs[i].seqs.Union(seqs)
}

func (r *rowSet) count() (n uint64) {
	r.close()
	for _, e := range r.epochs {
		n += e.seqs.Count()
	}
	return n
}

func (r *rowSet) has(at segment.Pos) bool {
	r.close()
	return slices.ContainsFunc(r.epochs, func(e epochSeqs) bool { return e.epoch == at.Epoch && e.seqs.Has(at.Seq) })
}

// first requires a set that is not empty.
func (r *rowSet) first() segment.Pos {
	r.close()
	seq, _, _ := r.epochs[0].seqs.Next(0)
	return segment.Pos{Epoch: r.epochs[0].epoch, Seq: seq}
}

// end returns the last position of a set that is not empty.
func (r *rowSet) end() segment.Pos {
	r.close()
	e := r.epochs[len(r.epochs)-1]
	return segment.Pos{Epoch: e.epoch, Seq: e.seqs.Last()}
}

// countBetween excludes both ends. A zero end is open.
func (r *rowSet) countBetween(after, before segment.Pos) (n uint64) {
	r.close()
	for _, e := range r.epochs {
		from, to := segment.Seq(1), e.seqs.Last()
		if e.epoch < after.Epoch || before.Epoch != 0 && e.epoch > before.Epoch {
			continue
		}
		if e.epoch == after.Epoch {
			from = after.Seq + 1
		}
		if e.epoch == before.Epoch {
			to = min(to, before.Seq-1)
		}
		for from <= to {
			first, last, ok := e.seqs.Next(from)
			if !ok || first > to {
				break
			}
			n += uint64(min(last, to)-max(first, from)) + 1
			from = last + 1
		}
	}
	return n
}

func (r *rowSet) with(other *rowSet) *rowSet {
	r.close()
	other.close()
	both := &rowSet{epochs: slices.Clone(r.epochs)}
	for _, e := range other.epochs {
		both.addSeqs(e.epoch, e.seqs)
	}
	return both
}
