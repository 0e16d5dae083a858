package sim

import (
	"cmp"
	"maps"
	"slices"
	"sort"

	"github.com/strandline/strandline/segment"
)

// pastRow is a row of a chain's history. An imported hole can have billions of seqs, so the model
// treats it as one cleaned row at the last of them. It is then live as long as any part of it is.
type pastRow struct {
	past
	first, seq segment.Seq // they differ only in a hole
	hole       bool
}

// last returns the history's last seq, or 0.
func (h *history) last() segment.Seq {
	if len(h.rows) == 0 {
		return 0
	}
	return h.rows[len(h.rows)-1].seq
}

func (h *history) find(seq segment.Seq) int {
	return sort.Search(len(h.rows), func(i int) bool { return h.rows[i].seq >= seq })
}

// at returns the row that has a seq, which must not be after the last.
func (h *history) at(seq segment.Seq) *pastRow { return &h.rows[h.find(seq)] }

// between returns the rows in [from, to).
func (h *history) between(from, to segment.Seq) []pastRow {
	return h.rows[h.find(from):h.find(max(from, to))]
}

// pop removes the last row.
func (h *history) pop() pastRow {
	row := h.rows[len(h.rows)-1]
	h.rows = h.rows[:len(h.rows)-1]
	return row
}

// lostBetween returns the rows in [from, to) whose registration the catalog has lost, in order.
func (b *rollback) lostBetween(c segment.Chain, from, to segment.Seq) []pastRow {
	if from >= to {
		return nil
	}
	rows := slices.SortedFunc(maps.Values(b.lost[c]), func(a, b pastRow) int { return cmp.Compare(a.seq, b.seq) })
	return (&history{rows: rows}).between(from, to)
}

// firstSeqOf returns where the i-th row of a stream begins.
func (m *model) firstSeqOf(t *timeline, i int) segment.Seq {
	return m.chain(t.chain[i]).at(t.at[i].Seq).first
}

// seqsIn counts a stream's rows from one position to another as a ref does, with every offset of a hole.
func (m *model) seqsIn(t *timeline, from, to segment.Pos) (n uint64) {
	for i, end := t.find(from), t.find(to.Next()); i < end; i++ {
		n += uint64(t.at[i].Seq-m.firstSeqOf(t, i)) + 1
	}
	return n
}
