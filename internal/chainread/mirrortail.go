package chainread

import (
	"context"
	"iter"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// tailConfirm is how long rows are kept without news before their term is checked. A poll does
// not show that an operator has marked them lost.
const tailConfirm = 5 * time.Second

// mirrorTail is a chain's mirrored rows as of one poll. Copies share the batches, which never change.
type mirrorTail struct {
	chain segment.Chain
	// Rows before absorbed are published, and those from there up to next are mirrored. batches has
	// those from first on. The others did not fit or could not be decoded; a read returns or reports them.
	absorbed, first, next segment.Seq
	batches               []segment.Batch
	// term is a term whose history has all rows before next, or 0 if none is known.
	term segment.Term

	absorbPoll int64     // tips that are polled after it include the rows before absorbed
	rowsPoll   int64     // tips that are polled after it include the deletes before the newest row
	liveAt     time.Time // no row in batches was published at this time, so none was deleted
	err        error     // of the last poll

	cursor    mirrortable.Cursor
	bytes     int
	confirmed time.Time // when the catalog last showed term
}

func emptyTail(c segment.Chain) mirrorTail {
	return mirrorTail{chain: c, cursor: mirrortable.Cursor{Chain: c}}
}

func (t *mirrorTail) pos(seq segment.Seq) segment.Pos {
	return segment.Pos{Epoch: t.chain.Epoch, Seq: seq}
}

// from returns the batches that have rows at or after a seq.
func (t *mirrorTail) from(seq segment.Seq) []segment.Batch {
	return t.batches[sort.Search(len(t.batches), func(i int) bool { return t.batches[i].Last() >= seq }):]
}

// rows yields a stream's rows from a seq on, or those of a shard read if stream is empty.
func (t *mirrorTail) rows(stream string, from segment.Seq) iter.Seq2[coldload.ShardRow, error] {
	return func(yield func(coldload.ShardRow, error) bool) {
		for _, b := range t.from(from) {
			if !isReadBy(&b, stream) {
				continue
			}
			for _, row := range b.Rows[max(from, b.First)-b.First:] {
				if !yield(coldload.ShardRow{Stream: b.Stream, Epoch: t.chain.Epoch, Row: row, Term: t.term}, nil) {
					return
				}
			}
		}
	}
}

// isReadBy reports whether a read of a stream, or of the shard if stream is empty, returns a batch.
func isReadBy(b *segment.Batch, stream string) bool {
	return b.Stream == stream || stream == "" && !strings.HasPrefix(b.Stream, "~")
}

// mayHave reports whether rows would yield anything, or lacks some rows from that seq on.
func (t *mirrorTail) mayHave(stream string, from segment.Seq) bool {
	return max(from, t.absorbed) < t.first || slices.ContainsFunc(t.from(from), func(b segment.Batch) bool { return isReadBy(&b, stream) })
}

// tailUpdate is one chain's part of a poll.
type tailUpdate struct {
	began    time.Time
	poll     int64
	absorbed segment.Seq
	pieces   []mirrortable.Piece
	maxBytes int
}

// advance reports false if the chain's history has changed, so that it must be read from the start.
func (m *mirrorTails) advance(ctx context.Context, t *mirrorTail, u *tailUpdate) bool {
	catalogWentBack := u.absorbed < t.absorbed
	newOwner := len(u.pieces) > 0 && t.term != 0 && u.pieces[0].Term != t.term
	// Without new pieces, only the chain's row shows that a takeover has replaced the cached rows.
	confirmationDue := t.absorbed < t.next && u.began.Sub(t.confirmed) >= tailConfirm
	mustConfirm := u.absorbed != t.absorbed || confirmationDue
	switch {
	case catalogWentBack, newOwner:
		return false
	case len(u.pieces) > 0:
		t.term, t.confirmed, t.rowsPoll = u.pieces[0].Term, u.began, u.poll
	case t.term != 0 && mustConfirm:
		row, err := m.reader.Catalog.Chain(ctx, t.chain)
		if t.confirmed = u.began; err != nil || row.LastTerm != t.term {
			return false
		}
	}
	if t.liveAt = u.began; u.absorbed != t.absorbed {
		t.absorbed, t.absorbPoll = u.absorbed, u.poll
		t.dropBefore(u.absorbed)
	}
	for i := range u.pieces {
		m.add(ctx, t, &u.pieces[i], u.maxBytes)
	}
	t.keepLast(u.maxBytes)
	return true
}

func (m *mirrorTails) add(ctx context.Context, t *mirrorTail, p *mirrortable.Piece, maxBytes int) {
	if t.cursor = p.Cursor(); p.Next <= t.next {
		return
	}
	if p.First > t.next {
		t.dropBefore(p.First)
	}
	for b, err := range m.reader.Mirror.Decode(ctx, p, "") {
		switch {
		case err != nil:
			t.dropBefore(p.Next)
		case b.Hole.Rows > 0:
			t.next = max(t.next, b.Hole.Last+1)
		case b.First >= t.next:
			t.batches, t.bytes, t.next = append(t.batches, b.Batch), t.bytes+batchBytes(&b.Batch), b.Last()+1
		}
		if t.bytes > 2*maxBytes { // packed frames can expand to many times a piece
			t.keepLast(maxBytes)
		}
	}
}

func (t *mirrorTail) keepLast(maxBytes int) {
	keep, bytes := t.first, t.bytes
	for i := 0; bytes > maxBytes; i++ {
		keep, bytes = t.batches[i].Last()+1, bytes-batchBytes(&t.batches[i])
	}
	t.dropBefore(keep)
}

func (t *mirrorTail) dropBefore(seq segment.Seq) {
	if seq <= t.first {
		return
	}
	kept := t.from(seq)
	for _, b := range t.batches[:len(t.batches)-len(kept)] {
		t.bytes -= batchBytes(&b)
	}
	t.batches, t.first, t.next = slices.Clone(kept), seq, max(t.next, seq)
}

// batchBytes approximates the memory of a decoded batch.
func batchBytes(b *segment.Batch) int {
	const rowOverhead = 48
	return segment.BatchBytes(b) + (len(b.Rows)+1)*rowOverhead
}
