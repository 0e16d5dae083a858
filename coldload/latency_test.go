package coldload_test

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// onGet calls f before each GET.
func onGet(f func()) func(objstore.Driver) objstore.Driver {
	return func(d objstore.Driver) objstore.Driver {
		return faultstore.Wrap(d, func(c faultstore.Call) faultstore.Fault {
			if c.Op == objstore.OpGet {
				f()
			}
			return faultstore.Fault{}
		})
	}
}

// Every GET and every row takes two read graces. Reads complete and download nothing twice.
func TestSlowStoreAndConsumer(t *testing.T) {
	var clock tiertest.Clock
	wait := func() { clock.Advance(2 * tiertest.ReadGrace) }
	x := tiertest.New(t, onGet(wait))
	interleaved(x, 2, 50, 6000)
	x.Settle(1)
	x.TrimSlots()
	interleaved(x, 2, 50, 200)
	var bytes []int64
	for _, now := range []func() time.Time{x.Clock.Now, clock.Now} {
		r, before := reader(t, x, coldload.Config{Clock: now}), x.Store.Counters()
		scanned, err := scanAll(t.Context(), r, x, 0, func(coldload.ShardRow) { wait() })
		check(t, err)
		sameScan(t, scanned, chainRows(x, 0, nil))
		var rows []coldload.Row
		for row, err := range r.Rows(t.Context(), "s0", segment.Pos{}, segment.Pos{}) {
			check(t, err)
			rows = append(rows, coldload.Row{Epoch: row.Epoch, Row: row.Clone()})
			wait()
		}
		same(t, rows, x.Rows["s0"])
		bytes = append(bytes, x.Store.Counters().Sub(before).BytesIn)
	}
	if footer := int64(4 << 10); bytes[1] > bytes[0]+footer {
		t.Errorf("downloaded %d bytes with expiring plans, %d without", bytes[1], bytes[0])
	}
}

// Rows that are already downloaded are not yielded once their stream is known to be deleted.
func TestDownloadedRowsHonourDelete(t *testing.T) {
	x := tiertest.New(t, nil)
	interleaved(x, 4, 1, 1600)
	r := reader(t, x, coldload.Config{})
	remove := func(stream string) {
		_, err := x.Catalog.DeleteStream(t.Context(), stream)
		check(t, err)
	}
	has := func(rows []coldload.ShardRow, stream string) bool {
		return slices.ContainsFunc(rows, func(r coldload.ShardRow) bool { return r.Stream == stream })
	}

	scanWithin(t, r, x, 0, coldload.Bounds{Limit: 10})
	remove("s0")
	if page := scanWithin(t, r, x, 11, coldload.Bounds{Limit: 10}); len(page) != 10 || has(page, "s0") {
		t.Errorf("the next page has %d rows, deleted ones: %t", len(page), has(page, "s0"))
	}

	stall := sync.OnceFunc(func() { remove("s1"); x.Clock.Advance(tiertest.ReadGrace) })
	rows, err := scanAll(t.Context(), r, x, 0, func(coldload.ShardRow) { stall() })
	if err != nil || has(rows[32:], "s1") {
		t.Errorf("a stalled scan yields deleted rows or fails: %v", err)
	}

	n := 0
	for _, err = range r.Rows(t.Context(), "s2", segment.Pos{}, segment.Pos{}) {
		if n++; n == 1 {
			remove("s2")
			x.Clock.Advance(tiertest.ReadGrace)
		}
	}
	if !errors.Is(err, coldload.ErrDeleted) || n > 33 {
		t.Errorf("a stalled read ended after %d rows with %v", n, err)
	}
}

func TestScanOfSmallSlots(t *testing.T) {
	const slots = 400
	x := tiertest.New(t, nil)
	for range slots {
		x.Slot(tiertest.Write{Stream: "a", Rows: 1, Size: 200}, tiertest.Write{Stream: "b", Rows: 1, Size: 200})
	}
	batches := map[int64]bool{} // the numbers of GETs that were done when a row arrived
	before := x.Store.Counters()
	rows, err := scanAll(t.Context(), reader(t, x, coldload.Config{}), x, 0, func(coldload.ShardRow) {
		batches[x.Store.Counters().Total()] = true
	})
	check(t, err)
	sameScan(t, rows, chainRows(x, 0, nil))
	if gets := x.Store.Counters().Sub(before).Total(); gets != slots || len(batches) > 3 {
		t.Errorf("%d requests in %d batches for %d slots", gets, len(batches), slots)
	}
}
