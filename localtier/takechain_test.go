package localtier

import (
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// takeChain takes shard 0 as a process with its own connections.
func (f *fleet) takeChain(term segment.Term) (release func(), _ error) {
	classes := objstore.Classes{string(segment.ClassStandard): {newStore(f.T, f.mem)}}
	return TakeChain(f.Context(), Options{Catalog: f.cat, Classes: classes, Topology: f.top}, 0, term)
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
