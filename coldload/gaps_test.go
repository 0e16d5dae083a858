package coldload_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// interleavedRows has 60 rows of "a" among 40 of "b", and no slots.
func interleavedRows(t *testing.T) *tiertest.Tier {
	x := tiertest.New(t, nil)
	for range 20 {
		x.Slot(tiertest.Write{Stream: "a", Rows: 3, Size: 9}, tiertest.Write{Stream: "b", Rows: 2, Size: 9})
		x.Clock.Advance(time.Second)
	}
	x.Settle(1)
	x.TrimSlots()
	return x
}

func keepEvery(n segment.Seq, chunkBytes int64) tiertest.Cleaning {
	return tiertest.Cleaning{Streams: []string{"a"}, ChunkBytes: chunkBytes, Dead: func(r *segment.Row) bool { return r.Seq%n != 0 }}
}

func TestReadsSkipCleanedRows(t *testing.T) {
	for _, chunkBytes := range []int64{0, 200, 1 << 20} {
		x := interleavedRows(t)
		r := reader(t, x, coldload.Config{})
		for _, every := range []segment.Seq{2, 12, 1000} {
			x.Clean(keepEvery(every, chunkBytes))
			left := func(wanted func(segment.Row) bool) []segment.Row {
				return slices.DeleteFunc(slices.Clone(x.Rows["a"]), func(r segment.Row) bool { return r.Seq%every != 0 || !wanted(r) })
			}
			read := func(from segment.Pos, b coldload.Bounds, want []segment.Row) {
				t.Helper()
				var got []coldload.Row
				for row, err := range r.RowsWithin(t.Context(), "a", from, b) {
					if got = append(got, coldload.Row{Epoch: 1, Row: row.Clone()}); err != nil {
						t.Fatal(err)
					}
				}
				same(t, got, want)
			}
			all := left(func(segment.Row) bool { return true })
			for n, row := range x.Rows["a"] {
				later := left(func(r segment.Row) bool { return r.Seq >= row.Seq })
				read(at(row.Seq), coldload.Bounds{Limit: 2}, later[:min(2, len(later))])
				read(segment.Pos{}, coldload.Bounds{Since: time.Unix(0, row.Time)}, later)
				read(segment.Pos{}, coldload.Bounds{To: at(row.Seq)}, left(func(r segment.Row) bool { return r.Seq <= row.Seq }))
				if n < 8 {
					start, rows, err := r.TailStart(t.Context(), "a", segment.Pos{}, coldload.Bounds{}, n)
					if err != nil || rows != min(n, len(all)) {
						t.Fatalf("the last %d of %d rows: %d, %v", n, len(all), rows, err)
					}
					read(start, coldload.Bounds{}, all[len(all)-rows:])
				}
			}
			for _, limit := range []int{0, 3} {
				var got []coldload.Row
				for next := segment.Seq(1); next <= 100; next = got[len(got)-1].Seq + 1 {
					for row, err := range r.ScanWithin(t.Context(), x.Chain, next, coldload.Bounds{Limit: limit}) {
						if got = append(got, coldload.Row{Epoch: 1, Row: row.Row}); err != nil {
							t.Fatal(err)
						}
					}
				}
				same(t, got, slices.SortedFunc(slices.Values(slices.Concat(all, x.Rows["b"])), func(a, b segment.Row) int { return int(a.Seq) - int(b.Seq) }))
			}
		}
	}
}

func TestPausedReadSeesACleaning(t *testing.T) {
	x, rows := interleavedRows(t), 0
	for _, err := range reader(t, x, coldload.Config{}).Rows(t.Context(), "a", segment.Pos{}, segment.Pos{}) {
		if rows++; err != nil {
			t.Fatal(err)
		} else if rows == 32 {
			x.Clean(keepEvery(98, 0))
			x.Clock.Advance(tiertest.ReadGrace)
		}
	}
	if rows != 33 {
		t.Fatalf("%d rows, want the 32 before the pause and the last one", rows)
	}
}

func TestTrimRefusesACleaningInFlight(t *testing.T) {
	x := interleavedRows(t)
	rewrite, _ := x.PrepareCleaning(keepEvery(98, 0))
	if _, err := x.Catalog.TrimStream(t.Context(), "a", at(7)); err != nil {
		t.Fatal(err)
	}
	if _, err := x.Catalog.CommitRewrite(t.Context(), rewrite); !errors.Is(err, catalog.ErrConflict) {
		t.Fatalf("got %v, want a conflict", err)
	}
}

func TestPausedReadSeesAnErasure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, rows := interleavedRows(t), 0
		for _, err := range reader(t, x, coldload.Config{}).Rows(t.Context(), "a", segment.Pos{}, segment.Pos{}) {
			if err != nil {
				t.Fatal(err)
			}
			if rows++; rows == 32 {
				x.Erase("a", x.Rows["a"][40].Seq, x.Rows["a"][59].Seq)
				x.Clock.Advance(tiertest.ReadGrace)
				time.Sleep(erasure.Wait)
			}
		}
		if rows != 58 {
			t.Fatalf("%d rows, want 58", rows)
		}
	})
}

// Without offsets, only its seqs say which rows a gap has.
func TestPlainGapsSpanNoOtherStream(t *testing.T) {
	x := interleavedRows(t)
	x.Clean(keepEvery(1000, 1<<20))
	w, gaps := &records.Watcher{Gaps: true}, 0
	for _, err := range reader(t, x, coldload.Config{}).RowsWithin(t.Context(), "a", segment.Pos{}, coldload.Bounds{Watcher: w}) {
		if gaps++; err != nil || !w.Gap || w.Count != 3 || w.Last != w.First+2 {
			t.Fatalf("%+v, %v", w.Origin, err)
		}
	}
	if gaps != 20 {
		t.Fatalf("%d gaps, want one for each batch", gaps)
	}
}
