package broker_test

import (
	"context"
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// seqsRead returns the seqs of stream "s", until the rows end or ctx does.
func seqsRead(ctx context.Context, x *sitetest.Site, rows iter.Seq2[broker.Row, error]) (seqs []segment.Seq) {
	x.T.Helper()
	for row, err := range rows {
		if ctx.Err() != nil {
			break
		}
		if x.Must(err); row.Stream == "s" {
			seqs = append(seqs, row.Seq)
		}
	}
	return seqs
}

// wantVisible reads stream "s" in every way that needs no writer.
func wantVisible(x *sitetest.Site, b *broker.Broker, when string, want []segment.Seq) {
	x.T.Helper()
	s, ctx := b.As(broker.Caller{}), x.T.Context()
	expect := func(ctx context.Context, name string, rows iter.Seq2[broker.Row, error], want []segment.Seq) {
		x.T.Helper()
		if got := seqsRead(ctx, x, rows); !slices.Equal(got, want) {
			x.T.Errorf("%s, %s: got %v, want %v", when, name, got, want)
		}
	}
	published := !b.StreamLog("s").Exists() // a reader cannot ask the owner
	read := func(r broker.Range) iter.Seq2[broker.Row, error] {
		r.Published = r.Published || published
		_, rows := s.Read(ctx, "s", r)
		return rows
	}
	expect(ctx, "stream", read(broker.Range{}), want)
	expect(ctx, "published", read(broker.Range{Published: true}), want)
	expect(ctx, "since", read(broker.Range{Since: time.Unix(1, 0)}), want)
	expect(ctx, "limit", read(broker.Range{Limit: 2}), want[:min(2, len(want))])
	expect(ctx, "tail", read(broker.Range{FromEnd: true, Tail: 3}), want[max(len(want)-3, 0):])
	expect(ctx, "prefix", s.ReadPrefix(ctx, broker.PrefixRead{Prefix: "s", Published: published}), want)
	_, shard := s.ReadShard(ctx, broker.ShardRef{Epoch: 1}, broker.Range{Published: published})
	expect(ctx, "shard", shard, want)
	following, stop := context.WithTimeout(ctx, 100*time.Millisecond)
	defer stop()
	expect(following, "follower", s.FollowRows(following, "s", broker.Range{}, func(broker.Start) {}), want)
}

// writeInterleaved publishes nine rows of "s" in three batches among those of another stream.
func writeInterleaved(x *sitetest.Site, w *sitetest.Writer, b *broker.Broker) []segment.Seq {
	for range 3 {
		w.Write("other", localtier.AckLocal, 1, 8)
		w.Write("s", localtier.AckLocal, 3, 8)
	}
	x.Must(w.Log.Flush(x.T.Context()))
	_, rows := b.As(broker.Caller{}).Read(x.T.Context(), "s", broker.Range{})
	return seqsRead(x.T.Context(), x, rows)
}

// splitErased returns the seqs at some indexes, and the others.
func splitErased(all []segment.Seq, indexes []int) (erased, left []segment.Seq) {
	for i, seq := range all {
		if slices.Contains(indexes, i) {
			erased = append(erased, seq)
		} else {
			left = append(left, seq)
		}
	}
	return erased, left
}

var erasedIndexes = map[string][]int{"first": {0}, "middle": {2, 3, 4}, "last": {8}, "all": {0, 1, 2, 3, 4, 5, 6, 7, 8}}

func TestNoReadReturnsAnErasedRow(t *testing.T) {
	for name, indexes := range erasedIndexes {
		t.Run(name, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				cached := broker.Options{Reads: memlimit.Heap(0).Reader()}
				w, owner := startWriter(x, cached)
				all, reader := writeInterleaved(x, w, owner), startReader(x, cached)
				erased, left := splitErased(all, indexes)
				for _, b := range []*broker.Broker{owner, reader} {
					idle, stop := context.WithCancel(t.Context()) // it keeps the followers' pages
					defer stop()
					go seqsRead(idle, x, b.As(broker.Caller{}).FollowRows(idle, "s", broker.Range{}, func(broker.Start) {}))
					wantVisible(x, b, "before", all)
				}
				x.Erase("s", erased...)
				wantVisible(x, owner, "at the owner", left)
				wantVisible(x, reader, "at a reader", left)
			})
		})
	}
}

func TestErasureSurvivesRewritesAndRebuilds(t *testing.T) {
	for name, indexes := range erasedIndexes {
		t.Run(name, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				w, owner := startWriter(x, broker.Options{})
				all := writeInterleaved(x, w, owner)
				erased, left := splitErased(all, indexes)
				w.Stop()
				x.Audit()
				x.Erase("s", erased...)
				x.Rebuild(false)
				wantVisible(x, startReader(x, broker.Options{}), "after a rebuild", left)
				(&tiertest.Tier{T: t, Catalog: x.Node(nil).Catalog, Store: x.Reads}).Clean(tiertest.Cleaning{
					Streams: []string{"s"}, ChunkBytes: 1 << 20, Dead: func(r *segment.Row) bool { return slices.Contains(erased, r.Seq) },
				})
				wantVisible(x, startReader(x, broker.Options{}), "after the rewrite", left)
				sitetest.Must(x.Node(nil).Catalog.TrimStream(t.Context(), "s", at(all[3])))(t)
				left = slices.DeleteFunc(left, func(seq segment.Seq) bool { return seq < all[3] })
				x.Rebuild(false)
				wantVisible(x, startReader(x, broker.Options{}), "after a trim and a rebuild", left)
				if r := sitetest.Must(check.Fsck(t.Context(), x.Cat, x.Classes, check.Config{Deep: true}))(t); r.DamageTotal > 0 {
					t.Errorf("%+v", r)
				}
			})
		})
	}
}

func TestConsumersPassErasedRows(t *testing.T) {
	for name, indexes := range erasedIndexes {
		t.Run(name, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				w, b := startWriter(x, broker.Options{Stopping: t.Context().Done()})
				s, ctx, all := b.As(broker.Caller{}), t.Context(), writeInterleaved(x, w, b)
				erased, left := splitErased(all, indexes)
				cursor, prefix := streamops.CursorID{Stream: "s", Name: "c"}, streamops.PrefixCursorID{Prefix: "s", Name: "p"}
				pull := func() []segment.Seq { return seqsRead(ctx, x, s.PullCursor(ctx, cursor, broker.Range{Limit: 100}, 0)) }
				pull()
				x.Erase("s", erased...)
				if lags, _, err := s.Cursors(ctx, streamops.CursorQuery{}); err != nil || lags[0].Lag != int64(len(left)) {
					t.Errorf("the lag is %+v, %v; want %d", lags, err, len(left))
				}
				if got := pull(); !slices.Equal(got, left) {
					t.Errorf("the cursor has %v, want %v", got, left)
				}
				if got := seqsRead(ctx, x, s.PullConsumer(ctx, broker.ShardRef{}, "c", 100, 0)); !slices.Equal(got, left) {
					t.Errorf("the shard consumer has %v, want %v", got, left)
				}
				batch := sitetest.Must(s.PullPrefix(ctx, prefix, broker.PrefixPull{Member: "m", Limit: 100}))(t)
				if got := slices.Concat(batch.Rows...); len(got) != len(left) {
					t.Errorf("the prefix cursor has %d rows, want %v", len(got), left)
				}
				if len(left) > 0 {
					sitetest.Must(s.AckCursor(ctx, cursor, broker.Position{Pos: at(left[len(left)-1])}))(t)
				}
				sitetest.Must(x.Cat.TrimStream(ctx, "s", at(all[8]+1)))(t)
				if got := pull(); len(got) > 0 { // nor has the trim overtaken it
					t.Errorf("the cursor has %v after the trim", got)
				}
			})
		})
	}
}

func TestPrefixCursorDropsQueuedErasedRows(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w, b := startWriter(x, broker.Options{Stopping: t.Context().Done()})
		s, all, id := b.As(broker.Caller{}), writeInterleaved(x, w, b), streamops.PrefixCursorID{Prefix: "s", Name: "p"}
		pull := func() segment.Seq {
			batch := sitetest.Must(s.PullPrefix(t.Context(), id, broker.PrefixPull{Member: "m", Limit: 1, Wait: time.Second}))(t)
			x.Must(s.AckPrefix(t.Context(), id, "m", batch.Receipt.String()))
			return batch.Rows[0][0].Seq
		}
		pull()
		x.Erase("s", all[1], all[3])
		if got := []segment.Seq{pull(), pull()}; !slices.Equal(got, []segment.Seq{all[2], all[4]}) {
			t.Fatalf("got %v of %v", got, all)
		}
	})
}

func TestReadsShareTheCheckForErasures(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w, b := startWriter(x, broker.Options{})
		writeInterleaved(x, w, b)
		time.Sleep(2 * erasure.Lease)
		for range 50 {
			wantRows(x, b, broker.Range{}, 9)
		}
		if n := x.ErasureChecks.Load(); n != 1 {
			t.Fatalf("50 reads made %d checks", n)
		}
	})
}
