package localtier

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func uncheckedFault() faultstore.Fault {
	return faultstore.Fault{Kind: faultstore.NotApplied, Err: fmt.Errorf("%w: %w", objstore.ErrUnavailable, witness.ErrUnchecked)}
}

// uncheckedWorld has a bucket that fails with witness.ErrUnchecked while the flag is set.
func uncheckedWorld(t *testing.T, shards uint32) (*world, *atomic.Bool) {
	down := new(atomic.Bool)
	return newWorldOn(t, shards, func(d objstore.Driver) objstore.Driver {
		return faultstore.Wrap(d, func(faultstore.Call) faultstore.Fault {
			if !down.Load() {
				return faultstore.Fault{}
			}
			return uncheckedFault()
		})
	}), down
}

func TestResumeWithAnUncheckedBucket(t *testing.T) {
	t.Parallel()
	for _, last := range []Step{StepBuilt, StepPlaced, StepAbsorbed, StepCheckpointed} {
		t.Run(string(last), func(t *testing.T) {
			t.Parallel()
			w, down := uncheckedWorld(t, 2)
			reached := make(chan struct{}, 1)
			wr := w.open("a", func(o *Options) {
				o.Cut = func(step Step) error {
					if step != last {
						return nil
					}
					reached <- struct{}{}
					return errors.New("crash")
				}
			})
			w.mustAppend(wr, "s", AckLocal, "before")
			s, err := wr.route(t.Context(), "s")
			noError(t, err)
			s.sealer.Want(s.wal.State().Segment)
			<-reached
			down.Store(true)
			for _, rows := range [][]string{{"first restart"}, nil, {"third restart"}} {
				abandon(t, wr)
				wr = w.open("a")
				noError(t, wr.Ready())
				w.mustAppend(wr, "s", AckLocal, rows...)
			}
			down.Store(false)
			w.mustAppend(wr, "s", AckShared, "after")
			w.mustClose(wr)
			w.checkStored()
		})
	}
}

func TestResumeWithAnUncheckedBucketAfterAnInterruptedStart(t *testing.T) {
	t.Parallel()
	w, down := uncheckedWorld(t, 1)
	wr := w.open("a")
	w.mustAppend(wr, "s", AckLocal, "before")
	abandon(t, wr)
	row := w.chain(0)
	_, err := w.cat.AcquireChain(t.Context(), catalog.Acquire{Chain: row.Chain, Owner: row.Owner, Lease: w.options("a").Config.LeaseTime, Expect: row.Term, Resume: true})
	noError(t, err)
	down.Store(true)
	wr = w.open("a")
	w.mustAppend(wr, "s", AckLocal, "during")
	down.Store(false)
	w.mustClose(wr)
	w.checkStored()
}

func TestUncheckedBucketAllowsNoTakeover(t *testing.T) {
	t.Parallel()
	w, down := uncheckedWorld(t, 2)
	w.mustClose(w.open("a", func(o *Options) { o.Shards = []segment.Shard{0} }))
	before := [2]segment.Term{w.chain(0).Term, w.chain(1).Term}
	down.Store(true)
	for _, dir := range []string{"a", "b"} { // a never had shard 1
		if _, err := w.tryOpen(dir, steal); !errors.Is(err, objstore.ErrUnavailable) {
			t.Errorf("%s: %v", dir, err)
		}
	}
	if now := [2]segment.Term{w.chain(0).Term, w.chain(1).Term}; now != before {
		t.Errorf("the terms changed from %v to %v", before, now)
	}

	wr := w.open("a", func(o *Options) { o.Auto = true })
	if st := wr.Status(); len(st) != 1 || st[0].Chain.Shard != 0 || w.chain(1).Term != before[1] {
		t.Errorf("an automatic writer has %+v, want only its own shard", st)
	}
	noError(t, wr.Ready())
	down.Store(false)
	w.mustClose(wr)
}

func TestResumedShardChecksTheCatalogBeforeUploading(t *testing.T) {
	t.Parallel()
	w, down := uncheckedWorld(t, 1)
	w.mustClose(w.open("a"))
	_, err := witness.Revoke(t.Context(), w.options("a").Classes, 1)
	noError(t, err)
	objects := len(w.mem.Keys())
	down.Store(true)
	wr := w.open("a")
	defer abandon(t, wr)
	w.mustAppend(wr, "s", AckLocal, "during")
	down.Store(false)
	if err := wr.Flush(t.Context()); !errors.Is(err, ErrRolledBack) || len(w.mem.Keys()) != objects {
		t.Errorf("flush: %v; the bucket has %v", err, w.mem.Keys())
	}
}

func TestRetryAcrossAReshardWithAnUncheckedBucket(t *testing.T) {
	t.Parallel()
	w, down := uncheckedWorld(t, 1)
	cached := func(o *Options) { o.ProducerCache = filepath.Join(w.root, "producers") }
	wr := w.open("a")
	first, err := appendAs(t.Context(), wr, "p", 0, "s", "x", AckShared)
	noError(t, err)
	w.mustClose(wr)
	w.reshard(2)
	abandon(t, w.open("a", cached))
	down.Store(true)
	if _, err := w.tryOpen("a"); !isUnchecked(err) {
		t.Errorf("without the earlier producers: %v", err)
	}
	wr = w.open("a", cached)
	defer abandon(t, wr)
	again, err := appendAs(t.Context(), wr, "p", 0, "s", "x", AckLocal)
	if err != nil || again.Epoch != first.Epoch || again.First != first.First {
		t.Errorf("the retry returned %+v, %v; want %+v", again, err, first)
	}
}

func TestEarlierProducersAreDownloadedOnce(t *testing.T) {
	t.Parallel()
	var reads atomic.Int64
	w := newWorldOn(t, 1, func(d objstore.Driver) objstore.Driver {
		return faultstore.Wrap(d, func(c faultstore.Call) faultstore.Fault {
			if strings.HasPrefix(c.Key, segment.SegPrefix+segment.Chain{Epoch: 1}.String()) {
				reads.Add(1)
			}
			return faultstore.Fault{}
		})
	})
	wr := w.open("a")
	_, err := appendAs(t.Context(), wr, "p", 0, "s", "x", AckShared)
	noError(t, err)
	w.mustClose(wr)
	for start := range 2 {
		w.reshard(uint32(2 + start))
		reads.Store(0)
		w.mustClose(w.open("b", func(o *Options) { o.ProducerCache = filepath.Join(w.root, "producers") }))
		if n := reads.Load(); (n > 0) != (start == 0) {
			t.Errorf("start %d read the first epoch's slots %d times", start, n)
		}
	}
}
