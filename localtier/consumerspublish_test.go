package localtier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// consumerCreators are the two ways to create a consumer.
var consumerCreators = map[string]func(context.Context, *Writer, string) error{
	"create": func(ctx context.Context, wr *Writer, name string) error {
		_, err := wr.CreateConsumer(ctx, 0, name, 0)
		return err
	},
	"pull": func(ctx context.Context, wr *Writer, name string) error {
		_, err := wr.Pull(ctx, 0, name, 1)
		return err
	},
}

// createUnpublished creates a usable consumer of shard 0 without sealing a segment.
func createUnpublished(ctx context.Context, wr *Writer, name string, after segment.Seq) (ConsumerStatus, error) {
	s := wr.shards[0]
	k, err := s.createLocally(ctx, name, after)
	s.carried.confirm(name, s.carried.unconfirmedIn(name))
	return k, err
}

// newWorldWithOutage returns a world whose bucket rejects slots while down is set.
func newWorldWithOutage(t *testing.T) (w *world, down *atomic.Bool) {
	down = new(atomic.Bool)
	return newWorldOn(t, 1, func(d objstore.Driver) objstore.Driver {
		return faultstore.Wrap(d, func(c faultstore.Call) faultstore.Fault {
			if down.Load() && c.Op == objstore.OpPut && c.Key != segment.WitnessKey() {
				return faultstore.Fault{Kind: faultstore.NotApplied}
			}
			return faultstore.Fault{}
		})
	}), down
}

func wantTimeout(t *testing.T, what string, call func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := call(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("%s during a bucket outage: %v", what, err)
	}
}

func TestNewConsumersSurviveATakeover(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	a := w.open("a")
	w.mustAppend(a, "s", AckShared, "row")
	var all sync.WaitGroup
	for how, create := range consumerCreators {
		for i := range 8 {
			all.Go(func() {
				name := fmt.Sprint(how, i%2)
				err := create(t.Context(), a, name)
				row, rowErr := w.cat.Chain(t.Context(), a.shards[0].chain)
				if err != nil || rowErr != nil || !slices.Contains(row.Consumers, segment.Consumer{Name: name}) {
					t.Errorf("%s: %v; the catalog has %v, %v", name, err, row.Consumers, rowErr)
				}
			})
		}
	}
	all.Wait()
	abandon(t, a)
	b := w.open("b", func(o *Options) { o.Steal = true })
	if got := cursorsOf(t, b, 0); got != "create0:0 create1:0 pull0:0 pull1:0" {
		t.Errorf("the new owner has %q", got)
	}
	w.mustClose(b)
}

func TestRetriedCreationWaitsForTheBucket(t *testing.T) {
	t.Parallel()
	for how, create := range consumerCreators {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			w, down := newWorldWithOutage(t)
			a := w.open("a")
			w.mustAppend(a, "s", AckShared, "row")
			mustCreate(t, a, "old", 0)
			mustCreate(t, a, "again", 1)
			down.Store(true)
			mustRemove(t, a, "again")
			for range 2 {
				for _, name := range []string{"new", "new", "again"} {
					wantTimeout(t, name, func(ctx context.Context) error { return create(ctx, a, name) })
				}
				noError(t, create(t.Context(), a, "old"))
				abandon(t, a)
				a = w.open("a")
			}
			down.Store(false)
			noError(t, create(t.Context(), a, "new"))
			noError(t, create(t.Context(), a, "again"))
			if got := fmt.Sprint(w.chain(0).Consumers); got != "[{again 0} {new 0} {old 0}]" {
				t.Errorf("the catalog has %s", got)
			}
			w.mustClose(a)
		})
	}
}

func TestUnpublishedConsumerStartsAfterExpiredRows(t *testing.T) {
	t.Parallel()
	w, down := newWorldWithOutage(t)
	a := w.open("a")
	w.mustAppend(a, "s", AckShared, "one", "two")
	s := a.shards[0]
	down.Store(true)
	for _, exists := s.carried.cursor("c"); !exists; _, exists = s.carried.cursor("c") {
		wantTimeout(t, "create", func(ctx context.Context) error { return consumerCreators["create"](ctx, a, "c") })
	}
	_, err := w.cat.RaiseWatermark(t.Context(), catalog.Watermark{Chain: s.chain, Seq: 1, Segment: 1, Term: s.term})
	noError(t, err)
	down.Store(false)
	if k := mustCreate(t, a, "c", 0); k.Cursor != 1 {
		t.Errorf("created as %+v", k)
	}
	if got := pulled(t, a, "c", 10); got != "s/2/two" {
		t.Errorf("pulled %q", got)
	}
	w.mustClose(a)
}

func TestConsumerChangesObeyTheMinimumAck(t *testing.T) {
	t.Parallel()
	for _, level := range []acklevel.Level{acklevel.Mirrored, acklevel.Shared} {
		t.Run(string(level), func(t *testing.T) {
			t.Parallel()
			w, down := newWorldWithOutage(t)
			noError(t, acklevel.SetMinimum(t.Context(), w.cat, level))
			a := w.open("a")
			w.mustAppend(a, "s", AckShared, "one", "two")
			mustCreate(t, a, "kept", 0)
			mustCreate(t, a, "removed", 0)
			ack := func(seq segment.Seq) func(context.Context) error {
				return func(ctx context.Context) error {
					_, err := a.Ack(ctx, 0, "kept", seq)
					return err
				}
			}
			down.Store(true)
			wantTimeout(t, "an acknowledgement", ack(1))
			wantTimeout(t, "its retry", ack(1))
			abandon(t, a)
			a = w.open("a")
			wantTimeout(t, "its retry after a restart", ack(1))
			down.Store(false)
			noError(t, ack(2)(t.Context()))
			mustRemove(t, a, "removed")
			abandon(t, a)
			b := w.open("b", func(o *Options) { o.Steal = true })
			if got := cursorsOf(t, b, 0); got != "kept:2" {
				t.Errorf("the new owner has %q", got)
			}
			w.mustClose(b)
		})
	}
}
