package localtier

import "testing"

func TestConfirmingAFencePublishesRowsAndHidesDeletedSlots(t *testing.T) {
	w := newWorld(t, 1)
	wr := w.open("a")
	defer w.mustClose(wr)
	w.mustAppend(wr, "gone", AckShared, "one")
	w.deleteAndCondemn("gone")
	w.mustAppend(wr, "kept", AckLocal, "two")
	if _, err := wr.shards[0].partitionLog.PublishAll(t.Context(), func() {}); err != nil {
		t.Fatal(err)
	}
	if first, next, err := wr.Local(t.Context(), "kept"); err != nil || first < 2 || w.chain(0).NextSeq != next {
		t.Errorf("seqs %d to %d are local, and %d is the next to publish: %v", first, next, w.chain(0).NextSeq, err)
	}
}
