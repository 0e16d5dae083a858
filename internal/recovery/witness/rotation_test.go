package witness_test

import (
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
)

// inEveryPosition runs a test after each number of marks, up to the second round.
func inEveryPosition(t *testing.T, test func(s *site, rotating *witness.Witness)) {
	for marks := range witness.Keys + 3 {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t)
			w := s.process()
			w.Rotate()
			for range marks + 1 {
				s.must(w.Advance(t.Context()))
			}
			test(s, w)
		})
	}
}

func TestRotatingMarksRevealARestore(t *testing.T) {
	inEveryPosition(t, func(s *site, w *witness.Witness) {
		ctx, backup := s.t.Context(), s.cat.Snapshot()
		s.must(w.Check(ctx))
		s.must(s.process().Advance(ctx))
		s.cat.Restore(backup)
		s.stale(s.process().Check(ctx))
		s.stale(w.Advance(ctx))
	})
}

func TestRevokeStopsARotation(t *testing.T) {
	inEveryPosition(t, func(s *site, w *witness.Witness) {
		ctx := s.t.Context()
		s.must(w.Check(ctx))
		mark, err := witness.Revoke(ctx, s.classes, 1)
		s.must(err)
		s.stale(w.Advance(ctx))
		s.must(witness.Adopt(ctx, s.cat, mark))
		s.must(w.Advance(ctx))
		s.must(s.process().Advance(ctx))
	})
}

func TestRevokeReplacesACorruptFurtherObject(t *testing.T) {
	inEveryPosition(t, func(s *site, w *witness.Witness) {
		ctx, store := s.t.Context(), s.classes["standard"].First()
		info, _ := store.Head(ctx, witness.KeyAt(1)) // it may not exist yet
		_, err := store.PutIfMatch(ctx, witness.KeyAt(1), []byte("damaged"), info.ETag)
		s.must(err)
		if s.process().Check(ctx) == nil {
			s.t.Fatal("the check passed")
		}
		_, err = witness.Revoke(ctx, s.classes, 1)
		s.must(err)
		s.stale(w.Check(ctx))
	})
}

func TestRotationPublishesAnAbandonedMark(t *testing.T) {
	inEveryPosition(t, func(s *site, w *witness.Witness) {
		ctx := s.t.Context()
		s.fault = func(c faultstore.Call) faultstore.Fault {
			if c.Op == objstore.OpPut {
				return faultstore.Fault{Kind: faultstore.NotApplied}
			}
			return faultstore.Fault{}
		}
		if s.process().Advance(ctx) == nil {
			s.t.Fatal("the fault was not hit")
		}
		s.fault = nil
		s.must(w.Advance(ctx))
		if got, err := witness.Read(ctx, s.classes); err != nil || got != w.Published() {
			s.t.Fatalf("read %v, want %v: %v", got, w.Published(), err)
		}
	})
}
