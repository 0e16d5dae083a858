package coldload_test

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// interleaved writes two slots of 1,000-byte rows, round robin over streams s0, s1 and so on.
func interleaved(x *tiertest.Tier, streams, rowsPerAppend, rows int) {
	for range 2 {
		var ws []tiertest.Write
		for i := range rows / rowsPerAppend / 2 {
			ws = append(ws, tiertest.Write{Stream: fmt.Sprint("s", i%streams), Rows: rowsPerAppend, Size: 1000})
		}
		x.Slot(ws...)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func storedBytes(t *testing.T, x *tiertest.Tier) (n int64) {
	t.Helper()
	for info, err := range x.Store.List(t.Context(), "", "") {
		check(t, err)
		n += info.Size
	}
	return n
}

func scanWithin(t *testing.T, r *coldload.Reader, x *tiertest.Tier, from segment.Seq, b coldload.Bounds) (rows []coldload.ShardRow) {
	t.Helper()
	for row, err := range r.ScanWithin(t.Context(), x.Chain, from, b) {
		check(t, err)
		rows = append(rows, row)
	}
	return rows
}

func rowsWithin(t *testing.T, r *coldload.Reader, stream string, from segment.Pos, b coldload.Bounds) (rows []coldload.Row) {
	t.Helper()
	for row, err := range r.RowsWithin(t.Context(), stream, from, b) {
		check(t, err)
		rows = append(rows, coldload.Row{Epoch: row.Epoch, Row: row.Clone()})
	}
	return rows
}

func TestDownloadedBytes(t *testing.T) {
	effort.Long(t)
	const rows = 12_000
	for _, c := range []struct{ streams, rowsPerAppend int }{{1, 100}, {1, rows / 2}, {6, 1}, {40, 1}} {
		t.Run(fmt.Sprintf("%d streams, %d rows per append", c.streams, c.rowsPerAppend), func(t *testing.T) {
			x := tiertest.New(t, nil)
			interleaved(x, c.streams, c.rowsPerAppend, rows)
			x.Clock.Advance(time.Second)
			since := coldload.Bounds{Since: x.Clock.Now()}
			x.Slot(tiertest.Write{Stream: "s0", Rows: 10, Size: 1000})
			inSlots := storedBytes(t, x)
			x.Settle(1 << 20)
			x.TrimSlots()
			stored, all, s0 := storedBytes(t, x), chainRows(x, 0, nil), x.Rows["s0"]
			if stored > inSlots*105/100 {
				t.Errorf("%d bytes settled from %d in slots", stored, inSlots)
			}
			costs := func(name string, most int64, read func(*coldload.Reader)) {
				before := x.Store.Counters()
				read(reader(t, x, coldload.Config{}))
				if got := x.Store.Counters().Sub(before).BytesIn; got > most {
					t.Errorf("%s: downloaded %d of %d bytes, want at most %d", name, got, stored, most)
				}
			}
			costs("scan", stored*105/100, func(r *coldload.Reader) { sameScan(t, scanWithin(t, r, x, 0, coldload.Bounds{}), all) })
			costs("one page", 2e6, func(r *coldload.Reader) {
				sameScan(t, scanWithin(t, r, x, 4001, coldload.Bounds{Limit: 100}), all[4000:4100])
			})
			costs("overlapping pages", stored*110/100, func(r *coldload.Reader) {
				for i := 0; i < len(all); i += 70 {
					sameScan(t, scanWithin(t, r, x, all[i].Seq, coldload.Bounds{Limit: 100}), all[i:min(i+100, len(all))])
				}
			})
			costs("stream pages", stored*110/100/int64(c.streams)+segment.TailBytes, func(r *coldload.Reader) {
				for page := range slices.Chunk(s0, 100) {
					same(t, rowsWithin(t, r, "s0", at(page[0].Seq), coldload.Bounds{Limit: 100}), page)
				}
			})
			one := s0[len(s0)/3:][:1]
			for _, b := range []coldload.Bounds{{Limit: 1}, {To: at(one[0].Seq)}} {
				costs("one row", 1e6, func(r *coldload.Reader) { same(t, rowsWithin(t, r, "s0", at(one[0].Seq), b), one) })
			}
			costs("early stop", 1_200_000, func(r *coldload.Reader) {
				for _, err := range r.Rows(t.Context(), "s0", segment.Pos{}, segment.Pos{}) {
					check(t, err)
					break
				}
			})
			costs("since", 1e6, func(r *coldload.Reader) { same(t, rowsWithin(t, r, "s0", segment.Pos{}, since), s0[len(s0)-10:]) })
			costs("until", 0, func(r *coldload.Reader) {
				until := coldload.Bounds{Until: time.Unix(0, s0[0].Time)}
				same(t, rowsWithin(t, r, "s0", segment.Pos{}, until), nil)
				sameScan(t, scanWithin(t, r, x, 0, until), nil)
			})
			costs("tail", 1e6, func(r *coldload.Reader) {
				start, n, err := r.TailStart(t.Context(), "s0", segment.Pos{}, coldload.Bounds{}, 15)
				check(t, err)
				same(t, rowsWithin(t, r, "s0", start, coldload.Bounds{Limit: n}), s0[len(s0)-15:])
			})
			costs("scan since", 1e6, func(r *coldload.Reader) { sameScan(t, scanWithin(t, r, x, 0, since), all[rows:]) })
		})
	}
}

// Chunks that exceed the memory are still downloaded once. Without a temporary directory the
// scan downloads more and stays correct.
func TestScanLargerThanMemory(t *testing.T) {
	x := tiertest.New(t, nil)
	interleaved(x, 20, 1, 6000)
	stored, all := storedBytes(t, x), chainRows(x, 0, nil)
	for _, spool := range []bool{true, false} {
		if !spool {
			t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
		}
		for _, limit := range []int{0, 700} {
			r, before := reader(t, x, coldload.Config{MemoryBytes: 1 << 20}), x.Store.Counters()
			for i := 0; i < len(all); {
				got := scanWithin(t, r, x, all[i].Seq, coldload.Bounds{Limit: limit})
				sameScan(t, got, all[i:i+max(len(got), 1)])
				i += len(got)
			}
			if got := x.Store.Counters().Sub(before).BytesIn; spool != (got <= stored*105/100) {
				t.Errorf("spool %t, limit %d: downloaded %d of %d bytes", spool, limit, got, stored)
			}
		}
	}
}

func TestSinceWithUnorderedTimes(t *testing.T) {
	x := tiertest.New(t, nil)
	since := coldload.Bounds{Since: x.Clock.Now().Add(500)} // half of each recent append
	for _, step := range []time.Duration{0, -time.Minute, time.Minute, -time.Minute} {
		x.Clock.Advance(step)
		x.Slot(tiertest.Write{Stream: "s", Rows: 1000, Size: 1000})
	}
	x.Clock.Advance(time.Hour)
	x.Settle(1)
	r, rows, all := reader(t, x, coldload.Config{}), x.Rows["s"], chainRows(x, 0, nil)
	same(t, rowsWithin(t, r, "s", segment.Pos{}, since), slices.Concat(rows[500:1000], rows[2500:3000]))
	since.Limit = 600
	same(t, rowsWithin(t, r, "s", segment.Pos{}, since), slices.Concat(rows[500:1000], rows[2500:2600]))
	sameScan(t, scanWithin(t, r, x, 0, since), slices.Concat(all[500:1000], all[2500:2600]))
}

func TestScanCatalogCallsAmongManyStreams(t *testing.T) {
	x := tiertest.New(t, nil)
	var ws []tiertest.Write
	for i := range 2000 {
		ws = append(ws, tiertest.Write{Stream: fmt.Sprint("s", i), Rows: 1, Size: 20})
	}
	x.Slot(ws...)
	x.Settle(1 << 20)
	x.TrimSlots()
	_, err := x.Catalog.DeleteStream(t.Context(), "s50")
	check(t, err)
	x.Walk("s50")
	var calls []string
	r := readerOn(t, x, verbs.Around(x.Catalog, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		calls = append(calls, v.Name)
		return do(ctx)
	}))
	before := x.Store.Counters()
	sameScan(t, scanWithin(t, r, x, 0, coldload.Bounds{To: at(100)}), slices.Delete(chainRows(x, 0, nil)[:100], 50, 51))
	if gets := x.Store.Counters().Sub(before).Requests[objstore.OpGet]; len(calls) > 15 || gets > 15 {
		t.Errorf("%d GETs and %d catalog calls: %v", gets, len(calls), calls)
	}
}
