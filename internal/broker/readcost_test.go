package broker_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// countRows reads a stream with x.Counted.
func countRows(x *sitetest.Site, b *broker.Broker, stream string, r broker.Range) (n int, _ error) {
	_, rows := b.As(broker.Caller{}).Read(x.Counted(), stream, r)
	for _, err := range rows {
		if err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

func wantRows(x *sitetest.Site, b *broker.Broker, r broker.Range, want int) {
	x.T.Helper()
	if got := sitetest.Must(countRows(x, b, "s", r))(x.T); got != want {
		x.T.Fatalf("read %d rows, want %d", got, want)
	}
}

// countFullPlans counts the plans that search for refs, in the nodes that start later.
func countFullPlans(x *sitetest.Site) *int {
	plans := new(int)
	x.Cat = verbs.Around(x.Cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		if v.Name == "Plan" && !v.About[0].(catalog.PlanRequest).StreamOnly {
			*plans++
		}
		return do(ctx)
	})
	return plans
}

func at(seq segment.Seq) segment.Pos { return segment.Pos{Epoch: 1, Seq: seq} }

func TestOwnerRepeatsAReadWithoutPlanningRefs(t *testing.T) {
	for name, c := range map[string]struct {
		published     bool
		from          segment.Pos
		rows, queries int
	}{
		"published":           {published: true, rows: 20, queries: 1},
		"resumed":             {published: true, from: at(5), rows: 17, queries: 1},
		"after the published": {published: true, from: at(12), rows: 10, queries: 1},
		"unpublished":         {rows: 20, queries: 2}, // the second is for forgotten streams
	} {
		t.Run(name, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				plans := countFullPlans(x)
				w, b := startWriter(x, broker.Options{})
				w.Write("s", localtier.AckLocal, 10, 8)
				if c.published {
					x.Must(w.Log.Flush(t.Context()))
				}
				w.Write("s", localtier.AckLocal, 10, 8)
				wantRows(x, b, broker.Range{From: c.from}, c.rows)
				*plans = 0
				x.Queries.Store(0)
				wantRows(x, b, broker.Range{From: c.from, Borrow: true}, c.rows)
				if got := x.Queries.Load(); got != int64(c.queries) || *plans != 0 {
					t.Errorf("%d queries with %d plans of refs, want %d with none", got, *plans, c.queries)
				}
			})
		})
	}
}

func TestRepeatedReadSeesWhatAnotherProcessDeleted(t *testing.T) {
	for _, where := range []string{"disk", "cache"} {
		t.Run(where, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				o := broker.Options{Reads: memlimit.Heap(0).Reader()}
				w, b := startWriter(x, o)
				if where == "cache" {
					b = startReader(x, o)
				}
				all, resumed := broker.Range{Published: where == "cache"}, broker.Range{From: at(3), Published: where == "cache"}
				w.Write("s", localtier.AckShared, 10, 8) // seqs 2 to 11
				wantRows(x, b, all, 10)
				sitetest.Must(x.Cat.TrimStream(t.Context(), "s", at(3)))(t)
				wantRows(x, b, all, 9)
				wantRows(x, b, resumed, 9)
				sitetest.Must(x.Cat.TrimStream(t.Context(), "s", at(5)))(t)
				x.Want(sitetest.ErrOf(countRows(x, b, "s", resumed)), coldload.ErrTrimmed)
				wantRows(x, b, all, 7)
				sitetest.Must(x.Cat.DeleteStream(t.Context(), "s"))(t)
				x.Want(sitetest.ErrOf(countRows(x, b, "s", all)), coldload.ErrDeleted)
				w.Write("s", localtier.AckShared, 2, 8)
				wantRows(x, b, all, 2)
			})
		})
	}
}

// watermarked is a catalog in which retention has deleted the rows before a position.
type watermarked struct {
	catalog.Catalog
	live *segment.Pos
}

func (c watermarked) Plan(ctx context.Context, r catalog.PlanRequest) (catalog.Plan, error) {
	p, err := c.Catalog.Plan(ctx, r)
	if *c.live != (segment.Pos{}) {
		p.LiveFrom, p.Cuts = *c.live, map[segment.Epoch]segment.Pos{1: *c.live}
	}
	return p, err
}

func TestRepeatedReadSeesAWatermarkBeforeTheWriterDoes(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		live := new(segment.Pos)
		x.Cat = watermarked{x.Cat, live}
		w, b := startWriter(x, broker.Options{})
		w.Write("s", localtier.AckShared, 10, 8)
		wantRows(x, b, broker.Range{}, 10)
		*live = at(6)
		wantRows(x, b, broker.Range{}, 6)
	})
}

func startReader(x *sitetest.Site, o broker.Options) *broker.Broker {
	b := sitetest.Must(broker.New(x.Node(nil), broker.RoleReader, o))(x.T)
	x.Must(b.Refresh(x.T.Context()))
	return b
}

func TestRepeatedReadMakesNoGet(t *testing.T) {
	const slots, rows, rowBytes = 8, 100, 1 << 10
	cached := memlimit.Heap(0).Reader()
	for name, c := range map[string]struct {
		reads coldload.Config
		r     broker.Range
		idle  time.Duration
		rows  int
		gets  int64
	}{
		"all rows":                 {reads: cached, rows: slots * rows},
		"tail":                     {reads: cached, r: broker.Range{FromEnd: true, Tail: 150}, rows: 150},
		"one row":                  {reads: cached, r: broker.Range{Limit: 1}, rows: 1},
		"one row, without a cache": {r: broker.Range{Limit: 1}, rows: 1},
		"after unused rows expire": {reads: cached, idle: 5*time.Minute + time.Second, rows: slots * rows, gets: slots},
		"more than the cache":      {reads: coldload.Config{CacheBytes: slots * rows * rowBytes / 2}, rows: slots * rows, gets: slots},
	} {
		t.Run(name, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				w, _ := startWriter(x, broker.Options{})
				for range slots {
					w.Write("s", localtier.AckShared, rows, rowBytes)
				}
				w.Stop()
				b := startReader(x, broker.Options{Reads: c.reads})
				wantRows(x, b, c.r, c.rows)
				time.Sleep(c.idle)
				x.Gets.Store(0)
				wantRows(x, b, c.r, c.rows)
				if got := x.Gets.Load(); got != c.gets {
					t.Errorf("%d GETs, want %d", got, c.gets)
				}
			})
		})
	}
}

func TestFirstRowOfABulkAppendDecodesFewOthers(t *testing.T) {
	const rows, repeats = 100_000, 10
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w, owner := startWriter(x, broker.Options{})
		w.Write("s", localtier.AckShared, rows, 8)
		reader := startReader(x, broker.Options{Reads: memlimit.Heap(0).Reader()})
		for name, b := range map[string]*broker.Broker{"owner": owner, "reader": reader} {
			r := broker.Range{Borrow: true, Published: b == reader}
			wantRows(x, b, r, rows)
			r.From, r.To = at(1000), at(2000)
			wantRows(x, b, r, 1001)
			r.From, r.Limit = segment.Pos{}, 1
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for range repeats {
				wantRows(x, b, r, 1)
			}
			runtime.ReadMemStats(&after)
			// Decoding all rows takes 64 bytes for each. The frame's buffer takes 11, if it is not reused.
			if got := (after.TotalAlloc - before.TotalAlloc) / repeats; got > 16*rows {
				t.Errorf("%s: a read of one row allocates %d bytes", name, got)
			}
		}
	})
}

func TestStreamDetailsAreQueriedByPage(t *testing.T) {
	const streams, refsOfFirst = 2500, 40
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w, b := startWriter(x, broker.Options{})
		name, row := func(i int) string { return fmt.Sprintf("s%04d", i) }, []segment.Row{{Payload: []byte("x")}}
		appends := make([]localtier.StreamAppend, streams)
		for i := range appends {
			appends[i].Stream, appends[i].Rows, appends[i].Options.Ack = name(i), row, localtier.AckLocal
		}
		w.Log.AppendMany(t.Context(), appends)
		x.Must(w.Log.Flush(t.Context()))
		for range refsOfFirst - 1 {
			sitetest.Must(w.Log.Append(t.Context(), name(0), row, localtier.AckShared))(t)
		}
		var listed int
		var rows int64
		sitetest.Must(b.As(broker.Caller{}).Streams(x.Counted(), broker.StreamQuery{Details: true}, func(s *broker.Stream) error {
			if s.Name != name(listed) || s.Details.Partial || s.Details.LastWrite.IsZero() {
				return errors.New("wrong stream or details at " + s.Name)
			}
			listed, rows = listed+1, rows+s.Details.Rows
			return nil
		}))(t)
		if listed != streams || rows != streams+refsOfFirst-1 {
			t.Errorf("listed %d streams with %d rows", listed, rows)
		}
		if got := x.Queries.Load(); got > 20 {
			t.Errorf("%d queries for three pages", got)
		}
	})
}
