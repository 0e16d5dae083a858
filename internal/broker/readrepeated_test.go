package broker_test

import (
	"context"
	"reflect"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// leaveDisk waits until the writer has removed the segments with stream s. It keeps its newest one.
func leaveDisk(x *sitetest.Site, w *sitetest.Writer) {
	w.Write("newest", localtier.AckShared, 1, 8)
	time.Sleep(3 * time.Minute)
	last := sitetest.Must(x.Cat.Stream(x.T.Context(), "s"))(x.T).Last.Seq
	if first, _, err := w.Log.Local(x.T.Context(), "s"); err != nil || first <= last {
		x.T.Fatalf("the disk begins at seq %d, and the stream ends at %d: %v", first, last, err)
	}
}

func TestOwnerRepeatsAReadOfTheBucketWithOneStatement(t *testing.T) {
	for name, c := range map[string]struct {
		r           broker.Range
		local, rows int
	}{
		"all rows":        {rows: 30},
		"with local rows": {local: 5, rows: 35},
		"resumed":         {r: broker.Range{From: at(5)}, rows: 27},
		"limited":         {r: broker.Range{Limit: 15}, rows: 15},
	} {
		t.Run(name, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				plans := countFullPlans(x)
				w, b := startWriter(x, broker.Options{Reads: memlimit.Heap(0).Reader()})
				for range 3 {
					w.Write("s", localtier.AckShared, 10, 8)
				}
				leaveDisk(x, w)
				if c.local > 0 {
					w.Write("s", localtier.AckLocal, c.local, 8)
				}
				for read, wantPlans := range []int{1, 0, 0} {
					*plans = 0
					x.Queries.Store(0)
					wantRows(x, b, c.r, c.rows)
					if got := x.Queries.Load(); got != 1 || *plans != wantPlans {
						t.Errorf("read %d: %d queries with %d plans of refs, want 1 with %d", read, got, *plans, wantPlans)
					}
				}
			})
		})
	}
}

// A plan from before the last rows were published must not be used once those have left the disk.
func TestRepeatedReadOfTheBucketSeesNewRefs(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		x.Cat = longPlans{x.Cat}
		w, b := startWriter(x, broker.Options{Reads: memlimit.Heap(0).Reader()})
		for rows := 1; rows <= 30; rows++ {
			w.Write("s", localtier.AckShared, 1, 8)
			w.Write("newest", localtier.AckShared, 1, 8)
			time.Sleep(7 * time.Second)
			wantRows(x, b, broker.Range{}, rows)
			time.Sleep(7 * time.Second)
			wantRows(x, b, broker.Range{}, rows)
		}
	})
}

// longPlans is a catalog with a long read grace.
type longPlans struct{ catalog.Catalog }

func (c longPlans) Plan(ctx context.Context, r catalog.PlanRequest) (catalog.Plan, error) {
	p, err := c.Catalog.Plan(ctx, r)
	if !r.StreamOnly {
		p.TTL = time.Hour
	}
	return p, err
}

func TestWarmReadSeesWhatAnotherProcessDeleted(t *testing.T) {
	for _, where := range []string{"disk", "bucket"} {
		t.Run(where, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				w, b := startWriter(x, broker.Options{Reads: memlimit.Heap(0).Reader()})
				warm := func(r broker.Range, rows int) {
					for range 3 {
						wantRows(x, b, r, rows)
					}
				}
				w.Write("s", localtier.AckShared, 10, 8) // seqs 2 to 11
				if where == "bucket" {
					leaveDisk(x, w)
				}
				all, resumed := broker.Range{}, broker.Range{From: at(4)}
				warm(all, 10)
				sitetest.Must(x.Cat.TrimStream(t.Context(), "s", at(3)))(t)
				warm(all, 9)
				warm(resumed, 8)
				sitetest.Must(x.Cat.TrimStream(t.Context(), "s", at(5)))(t)
				x.Want(sitetest.ErrOf(countRows(x, b, "s", resumed)), coldload.ErrTrimmed)
				warm(all, 7)
				x.Erase("s", 7)
				warm(all, 6)
				w.Write("s", localtier.AckLocal, 2, 8)
				warm(all, 8)
				x.Must(w.Log.Flush(t.Context()))
				warm(all, 8)
				sitetest.Must(x.Cat.DeleteStream(t.Context(), "s"))(t)
				x.Want(sitetest.ErrOf(countRows(x, b, "s", all)), coldload.ErrDeleted)
			})
		})
	}
}

func TestRepeatedReadsOfTheDiskShareTheirRows(t *testing.T) {
	for name, c := range map[string]struct {
		rowBytes int
		shared   bool
	}{"small": {100, true}, "large": {20 << 10, false}} {
		t.Run(name, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				w, b := startWriter(x, broker.Options{})
				w.Write("s", localtier.AckShared, 10, c.rowBytes)
				withTxn := []segment.Row{{Txn: []byte("t"), Payload: []byte("p")}, {}}
				sitetest.Must(w.Log.Append(t.Context(), "s", withTxn, localtier.AckShared))(t)
				w.Write("s", localtier.AckShared, 10, c.rowBytes)
				w.Write("s", localtier.AckLocal, 3, c.rowBytes)
				read := func() (all []broker.Row) {
					_, rows := b.As(broker.Caller{}).Read(t.Context(), "s", broker.Range{})
					for row, err := range rows {
						x.Must(err)
						row.Owned = false
						all = append(all, row)
					}
					return all
				}
				first, second, third := read(), read(), read()
				if len(first) != 25 || !reflect.DeepEqual(first, second) || !reflect.DeepEqual(first, third) {
					t.Fatalf("the reads differ, and have %d, %d and %d rows", len(first), len(second), len(third))
				}
				if got := &second[0].Payload[0] == &third[0].Payload[0]; got != c.shared {
					t.Errorf("the rows are shared: %t, want %t", got, c.shared)
				}
			})
		})
	}
}
