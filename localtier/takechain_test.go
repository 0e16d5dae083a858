package localtier

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// takerOptions are those of a process with its own connections.
func (f *fleet) takerOptions() Options {
	classes := objstore.Classes{string(segment.ClassStandard): {newStore(f.T, f.mem)}}
	return Options{Catalog: f.cat, Classes: classes, Topology: f.top}
}

func (f *fleet) takeChain(term segment.Term) (release func(), _ error) {
	return TakeChain(f.Context(), f.takerOptions(), 0, term)
}

func TestTakenChainReturnsToAutomaticWritersOnRelease(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		a := f.start("a")
		noError(t, a.put(AckShared))
		noError(t, a.put(AckLocal))
		release, err := f.takeChain(1)
		noError(t, err)
		f.expectStranded("a@1.1")
		f.after(assign.DeadAfter+time.Second, "[0]", a)
		release()
		f.after(3*time.Second, "[1]", a)
		f.expectRows(1, 1, a)
	})
}

func TestTakeChainPublishesMirroredRowsAndOutwaitsReads(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		a := f.startMirroring(func(o *Options) { o.Config.WAL.SegmentAge = time.Hour })
		noError(t, a.put(AckMirrored))
		a.noCatalog.Store(true) // so that it cannot notice the takeover
		release, err := f.takeChain(1)
		noError(t, err)
		defer release()
		if a.auto.trust.good() {
			t.Error("the old owner still serves reads without asking the catalog")
		}
		if row, err := f.cat.Chain(f.Context(), segment.Chain{Epoch: 1}); err != nil || row.NextSeq != 4 {
			t.Errorf("the chain continues at seq %d (%v), want 4", row.NextSeq, err)
		}
		f.expectStranded("")
	})
}

func TestTakeChainSparesASuccessor(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		f.start("a").kill()
		b := f.start("b")
		f.after(2*assign.DeadAfter, "[1]", b)
		if _, err := f.takeChain(1); !errors.Is(err, ErrHeld) {
			t.Errorf("got %v, want ErrHeld", err)
		}
		noError(t, b.put(AckShared))
	})
}

func TestInterruptedTakeChainReturnsToAutomaticWriters(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		a := f.start("a")
		noError(t, a.put(AckShared))
		a.kill()
		ctx, cancel := context.WithTimeout(f.Context(), time.Second) // while it outwaits the owner's reads
		defer cancel()
		if _, err := TakeChain(ctx, f.takerOptions(), 0, 1); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("got %v, want an interruption", err)
		}
		b := f.start("b")
		f.after(15*time.Second, "[1]", b)
		noError(t, b.put(AckShared))
		f.expectRows(2, 0, b)
	})
}

func TestTakenChainIsKeptOnlyWhileItsTakerRuns(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		a := f.start("a")
		noError(t, a.put(AckShared))
		var cutOff atomic.Bool
		o := f.takerOptions()
		o.Catalog = verbs.Around(f.cat, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
			if cutOff.Load() {
				return catalog.ErrUnavailable
			}
			return do(ctx)
		})
		release, err := TakeChain(f.Context(), o, 0, 1)
		noError(t, err)
		defer release()
		f.after(time.Minute, "[0]", a)
		cutOff.Store(true)
		f.after(15*time.Second, "[1]", a)
		cutOff.Store(false)
		f.after(assign.TakerLease, "[1]", a)
		noError(t, a.put(AckShared))
		f.expectRows(2, 0, a)
	})
}

func TestStalledTakeChainSparesItsSuccessor(t *testing.T) {
	t.Parallel()
	for stallAt, stalled := int32(1), true; stalled; stallAt++ { // at each catalog call after the acquisition
		withFleet(t, 1, func(f *fleet) {
			a := f.startMirroring(func(o *Options) { o.Config.WAL.SegmentAge = time.Hour })
			noError(t, a.put(AckMirrored))
			var acquired, frozen atomic.Bool
			var calls atomic.Int32
			o := f.takerOptions()
			o.Catalog = verbs.Around(f.cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
				if v.Name == "RenewChain" && frozen.Load() {
					return catalog.ErrUnavailable
				}
				if v.Name != "RenewChain" && acquired.Load() && calls.Add(1) == stallAt {
					frozen.Store(true)
					time.Sleep(20 * time.Second)
					if err := a.put(AckMirrored); err != nil {
						t.Errorf("append during a stall at %s: %v", v.Name, err)
					}
				}
				acquired.CompareAndSwap(false, v.Name == "AcquireChain")
				return do(ctx)
			})
			if release, err := TakeChain(f.Context(), o, 0, 1); err == nil {
				release()
			}
			if stalled = frozen.Load(); !stalled {
				return
			}
			f.after(3*time.Second, "[1]", a)
			noError(t, a.put(AckShared))
			f.expectRows(5, 0, a) // two are from startMirroring
		})
	}
}
