package streamops

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/segment"
)

func (w *world) wantPull(id CursorID, want ...segment.Seq) {
	w.T.Helper()
	opened, err := w.OpenCursor(w.ctx, id, notFound)
	from := opened.From
	w.ok(err)
	if got := w.seqsFrom(id.Stream, from); !slices.Equal(got, want) {
		w.T.Errorf("pulled %v, want %v", got, want)
	}
	list, _, err := w.Cursors(w.ctx, CursorQuery{Stream: id.Stream})
	if err != nil || len(list) != 1 || list[0].Lag != int64(len(want)) || list[0].Trimmed || list[0].Estimated {
		w.T.Errorf("listed %+v (%v), want a lag of %d", list, err, len(want))
	}
}

func (w *world) ack(id CursorID, seq segment.Seq) error {
	_, err := w.Ack(w.ctx, id, segment.Token{Epoch: w.Chain.Epoch, Seq: seq}, segment.Token{})
	return err
}

func TestTrimmedOnlyIfARowWasMissed(t *testing.T) {
	id, seqs := CursorID{"a", "c"}, []segment.Seq{2, 4, 7, 9}
	for _, compact := range []string{"never", "before", "after"} {
		for consumed := range len(seqs) + 1 {
			for below := segment.Seq(1); below <= 10; below++ {
				w := newWorld(t)
				w.write("b", "a", "b", "a", "b")
				w.write("b", "a", "b", "a")
				w.wantPull(id, seqs...)
				for _, seq := range slices.Backward(seqs[:consumed]) {
					w.ok(w.ack(id, seq))
				}
				if compact == "before" {
					w.Settle(1 << 20)
				}
				_, err := w.Catalog.TrimStream(w.ctx, "a", pos(below))
				w.ok(err)
				if compact == "after" {
					w.Settle(1 << 20)
				}
				unread := seqs[consumed:]
				if kept, _ := slices.BinarySearch(unread, below); kept > 0 {
					if _, err := w.OpenCursor(w.ctx, id, notFound); !errors.Is(err, coldload.ErrTrimmed) {
						t.Errorf("compact %s, %d consumed, trim at %d: %v", compact, consumed, below, err)
					}
					_, err = w.ResetCursor(w.ctx, id, segment.Pos{})
					w.ok(err)
					unread = unread[kept:]
				}
				w.wantPull(id, unread...)
			}
		}
	}
}

func TestCursorAcrossEpochsAndWatermarks(t *testing.T) {
	w, id := newWorld(t), CursorID{"a", "c"}
	w.write("a", "a", "b")
	w.wantPull(id, 1, 2)
	w.ok(w.ack(id, 2))
	w.GiveUp(1)
	w.wantPull(id)
	w.NextEpoch()
	w.write("b")
	w.write("a")
	w.GiveUp(1)
	w.wantPull(id, 2)
	w.GiveUp(2)
	if _, err := w.OpenCursor(w.ctx, id, notFound); !errors.Is(err, coldload.ErrTrimmed) {
		t.Errorf("after its row expired: %v", err)
	}
}

func TestCursorMovesBackAfterAFork(t *testing.T) {
	w, id := newWorld(t), CursorID{"a", "c"}
	w.write("a")
	w.wantPull(id, 1)
	if err := w.ack(id, 4); !errors.Is(err, catalog.ErrBeyondTip) {
		t.Errorf("acknowledging an unknown row: %v", err)
	}
	local := segment.Token{Epoch: 1, Term: w.Term, Seq: 4}
	_, err := w.Ack(w.ctx, id, local, local)
	w.ok(err)
	w.write("a") // rows 3 and 4 are never uploaded
	w.wantPull(id)

	w.ok(w.Catalog.ReleaseChain(w.ctx, w.Chain, w.Owner, w.Term))
	w.Owner = uuid.New()
	row, err := w.Catalog.AcquireChain(w.ctx, catalog.Acquire{Chain: w.Chain, Owner: w.Owner, Expect: w.Term, Address: "new", Lease: time.Hour})
	w.ok(err)
	w.Term = row.Term
	w.write("a", "a", "a")
	if _, err := w.Ack(w.ctx, id, local, segment.Token{}); !errors.Is(err, catalog.ErrForked) {
		t.Errorf("acknowledging a lost row: %v", err)
	}
	w.wantPull(id, 3, 4, 5)
	w.ok(w.ack(id, 3))
	w.wantPull(id, 4, 5)
}

func TestCursorNamesAndPages(t *testing.T) {
	w := newWorld(t)
	want := []CursorID{{"a", "b/c"}, {"a", "é\x00"}, {"a/b", "c"}}
	w.write("a", "a/b")
	for _, id := range want {
		_, err := w.ResetCursor(w.ctx, id, End)
		w.ok(err)
	}
	after := ""
	for i, id := range want {
		page, next, err := w.Cursors(w.ctx, CursorQuery{After: after, Limit: 1})
		if after = next; err != nil || len(page) != 1 || page[0].CursorID != id || (next == "") != (i == len(want)-1) {
			t.Fatalf("page %d: %+v, next %q, %v", i, page, next, err)
		}
	}
	w.ok(w.RemoveCursor(w.ctx, want[0]))
	if err := w.ack(want[0], 1); !errors.Is(err, ErrNoCursor) {
		t.Errorf("acknowledging a removed cursor: %v", err)
	}
	w.wantPull(want[1])
}
