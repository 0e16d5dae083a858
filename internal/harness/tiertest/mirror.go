package tiertest

import (
	"github.com/google/uuid"

	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// Unpublished is the chain's next segment, which a test mirrors piece by piece.
type Unpublished struct {
	Table mirrortable.Store
	Key   *mirror.Key

	x       *Tier
	segment mirrortable.Segment
	file    []byte
	offsets []int64       // where each write begins, and the last one ends
	seqs    []segment.Seq // likewise
}

// Unpublished enables mirroring, publishes an empty slot to open the gate, and begins a segment.
func (x *Tier) Unpublished(writes ...Write) *Unpublished {
	x.T.Helper()
	ctx := x.T.Context()
	table := x.Catalog.Mirror()
	x.must(table.Enable(ctx))
	x.Slot()
	u := &Unpublished{Table: table, x: x, seqs: []segment.Seq{x.next}}
	var err error
	u.Key, err = mirror.CreateKey(ctx, table, x.Classes, uuid.New())
	x.must(err)
	u.segment = mirrortable.Segment{Chain: x.Chain, Term: x.Term, ID: x.id, Prev: x.prev, Base: x.next}
	u.file = x.segment(writes)
	header, err := segment.ParseHeader(u.file)
	x.must(err)
	u.segment.UUID = header.UUID
	for at := int64(segment.HeaderBytes); len(u.offsets) <= len(writes); {
		at += segment.FrameLen(u.file[at:])
		u.offsets = append(u.offsets, at)
	}
	u.offsets[0] = 0
	for i, w := range writes {
		u.seqs = append(u.seqs, u.seqs[i]+segment.Seq(w.Rows))
	}
	return u
}

// Piece returns the writes from one index up to, but excluding, another.
func (u *Unpublished) Piece(from, to int) mirrortable.Piece {
	u.x.T.Helper()
	p, err := u.Key.Seal(u.segment, u.offsets[from], u.seqs[from], u.file[u.offsets[from]:u.offsets[to]])
	u.x.must(err)
	return p
}

// Mirror stores pieces.
func (u *Unpublished) Mirror(pieces ...mirrortable.Piece) {
	u.x.T.Helper()
	outcomes, err := u.Table.Append(u.x.T.Context(), pieces)
	if u.x.must(err); outcomes[u.x.Chain] != mirrortable.Stored {
		u.x.T.Fatal("the gate is closed")
	}
}

// Publish uploads and absorbs the whole segment.
func (u *Unpublished) Publish() {
	u.x.T.Helper()
	u.x.publishFile(u.file, segment.BundleOptions{})
}
