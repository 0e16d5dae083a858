package auditor_test

import (
	"context"
	"slices"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/segment"
)

func TestSweepKeepsTheOnlyCopy(t *testing.T) {
	x := newTier(t)
	x.Damaged, x.GCLeast = true, 1
	x.Slot(audittest.Write{Stream: "keep", Rows: 1}, audittest.Write{Stream: "big", Rows: 5, Size: 400})
	x.RunDry()
	db := x.DB.(*memory.Catalog)
	backup, before := db.Snapshot(), x.Settled()
	drop(x, "big")
	x.RunDry()
	rewritten := x.Settled()
	db.Restore(backup)
	// A bucket that the first release wrote has no witness.
	_, err := x.Mem.Delete(x.Ctx(), []string{segment.WitnessKey()})
	x.Must(err)
	for range 4 {
		x.Clock.Advance(audittest.OrphanGrace)
		once(x, x.AuditorOn("a", auditor.Config{Sweep: true, Duties: []string{"sweep", "reap-check"}}, x.Store, db))
	}
	if len(rewritten) != 1 || slices.Equal(before, rewritten) || !slices.Equal(x.Settled(), rewritten) {
		t.Errorf("%v was rewritten to %v, and the sweep left %v", before, rewritten, x.Settled())
	}
}

func TestCompactionSkipsOutputOfALostTrim(t *testing.T) {
	x := newTier(t)
	x.Slot(audittest.Write{Stream: "s", Rows: 10})
	db := x.DB.(*memory.Catalog)
	backup := db.Snapshot()
	_, err := db.TrimStream(x.Ctx(), "s", segment.Pos{Epoch: 1, Seq: 5})
	x.Must(err)
	x.SettleAll()
	db.Restore(backup)
	x.SettleAll()
	x.RunDry()
	x.MustBeClean()
}

func TestFailoverBetweenArmingAndRetiringLeaksNothing(t *testing.T) {
	x := newTier(t)
	x.Slot(audittest.Write{Stream: "s", Rows: 20, Size: 400})
	x.RunDry()
	drop(x, "s")
	lost := false
	cat := verbs.Around(x.DB, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		if v.Name == "ArmWatchers" && !lost {
			lost = true
			return nil
		}
		return do(ctx)
	})
	once(x, x.AuditorOn("a", auditor.Config{Duties: []string{"teardown"}}, x.Store, cat))
	if !lost || len(x.Markers(catalog.DutyReapCheck)) != 1 {
		t.Error("the object of the deleted stream has no watcher")
	}
	x.RunDry()
	x.MustBeClean()
}

func TestFailoverAndOutageAroundRetiringLeakNothing(t *testing.T) {
	x := newTier(t)
	x.Slot(audittest.Write{Stream: "s", Rows: 20, Size: 400})
	x.RunDry()
	drop(x, "s")
	var result error // the first call is lost, and later ones fail
	cat := verbs.Around(x.DB, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) (err error) {
		if v.Name != "ArmWatchers" {
			return do(ctx)
		}
		err, result = result, catalog.ErrUnavailable
		return err
	})
	_, err := x.AuditorOn("a", auditor.Config{Duties: []string{"teardown"}}, x.Store, cat).Once(x.Ctx(), auditor.OnceOptions{})
	if result == nil || len(x.Markers(catalog.DutyReapCheck)) != 1 {
		t.Errorf("the object of the deleted stream has no watcher (%v)", err)
	}
}
