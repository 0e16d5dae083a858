package audittest

import (
	"github.com/google/uuid"

	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// EnableMirror turns mirroring on, and opens the chain's gate with an empty slot.
func (x *Tier) EnableMirror() mirrortable.Store {
	x.T.Helper()
	table := x.mirrorTable()
	x.Must(table.Enable(x.Ctx()))
	x.Fence(false)
	return table
}

func (x *Tier) mirrorTable() mirrortable.Store {
	table := x.DB.Mirror()
	return table
}

// MirrorKey creates and registers a key.
func (x *Tier) MirrorKey() *mirror.Key {
	x.T.Helper()
	key, err := mirror.CreateKey(x.Ctx(), x.mirrorTable(), x.Classes, uuid.New())
	x.Must(err)
	return key
}

// Mirror stores the chain's next segment as one piece. Call publish before writing another.
func (w *Writer) Mirror(key *mirror.Key, writes ...Write) (publish func(), err error) {
	x, base := w.x, w.next
	body := w.segment(writes)
	header, err := segment.ParseHeader(body)
	x.Must(err)
	piece, err := key.Seal(mirrortable.Segment{Chain: w.Chain, Term: w.term, ID: w.id, UUID: header.UUID, Prev: w.prev, Base: base}, 0, base, body)
	x.Must(err)
	if _, err := x.mirrorTable().Append(x.Ctx(), []mirrortable.Piece{piece}); err != nil {
		w.next = base
		return nil, err
	}
	return func() { w.absorb(w.upload(body, segment.BundleOptions{})) }, nil
}
