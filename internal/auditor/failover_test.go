package auditor_test

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/orphan"
	"github.com/strandline/strandline/reap"
	"github.com/strandline/strandline/segment"
)

// abandonUpload leaves an object whose intent is due, as a lost commit does.
func abandonUpload(x *audittest.Tier) (key string) {
	key = segment.PackKey(segment.Chain{Epoch: 1}, 1, 1, 0)
	x.Must(x.DB.Arm(x.Ctx(), catalog.DutyGC, key, segment.ClassStandard, 0))
	job := x.Take(catalog.DutyGC)[0]
	_, err := x.DB.Announce(x.Ctx(), catalog.Announce{
		Key: key, Class: segment.ClassStandard, Nonce: "job", Deadline: time.Minute,
		Holder: catalog.Holder{Duty: job.Duty, ID: job.ID, Owner: job.LeaseOwner},
	})
	x.Must(err)
	_, err = x.Mem.Put(x.Ctx(), key, bytes.NewReader([]byte("rows")), 4, objstore.PutOptions{})
	x.Must(err)
	x.Must(x.DB.Resolve(x.Ctx(), job.MarkerRef))
	x.Clock.Advance(24 * time.Hour)
	return key
}

// Every run is by a new auditor, which has not seen the database before.
func TestAbandonedUploadIsKeptForOneGraceAfterAFailover(t *testing.T) {
	t.Parallel()
	const grace = audittest.ReadGrace
	for name, c := range map[string]struct {
		failsOverBefore func(run int) bool
		keptFor         time.Duration
	}{
		"no failover":            {func(int) bool { return false }, 0},
		"no session record":      {func(int) bool { return false }, grace},
		"one failover":           {func(run int) bool { return run == 0 }, grace},
		"one before every run":   {func(int) bool { return true }, grace},
		"one before it, noticed": {func(run int) bool { return run == -1 }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := newTier(t)
			audit := func(run int, duty catalog.Duty) {
				if db := x.DB.(*memory.Catalog); c.failsOverBefore(run) {
					db.Restore(db.Snapshot())
				}
				once(x, x.Auditor("a", auditor.Config{Duties: []string{string(duty)}}))
			}
			if name != "no session record" {
				audit(-2, catalog.DutySettle)
				audit(-1, catalog.DutySettle)
			}
			key := abandonUpload(x)
			for run, waited := 0, time.Duration(0); waited <= c.keptFor; run, waited = run+1, waited+grace/4 {
				audit(run, catalog.DutyOrphan)
				if kept := slices.Contains(x.Settled(), key); kept != (waited < c.keptFor) {
					t.Fatalf("after %v the object exists: %t; it must be kept for %v", waited, kept, c.keptFor)
				}
				x.Clock.Advance(grace / 4)
			}
		})
	}
}

func TestSlotBelowTrimmedIsKeptForOneGraceAfterARebuild(t *testing.T) {
	t.Parallel()
	x := newTier(t)
	slot := segment.SlotKey(x.Chain, x.Slot(audittest.Write{Stream: "s", Rows: 5, Size: 40}))
	body := x.Mem.Dump()[slot]
	x.Fence(true)
	x.RunDry()
	_, err := x.Store.PutOnce(x.Ctx(), slot, body, nil)
	x.Must(err)
	x.Clock.Advance(2 * audittest.OrphanGrace)
	_, err = x.DB.UpdateState(x.Ctx(), catalog.StateChange{Key: catalog.GenerationKey, Value: []byte("1")})
	x.Must(err)
	x.Must(x.DB.Arm(x.Ctx(), catalog.DutySweep, catalog.ChainID(x.Chain), "", 0))
	for _, wantKept := range []bool{true, true, false} {
		once(x, x.Auditor("a", auditor.Config{Duties: []string{string(catalog.DutySweep)}}))
		if kept := slices.Contains(x.Slots(), slot); kept != wantKept {
			t.Fatalf("the slot exists: %t, want %t", kept, wantKept)
		}
		if wantKept { // also for a program that runs the trimmer itself
			r, err := reap.NewTrimmer(x.DB, x.Classes, orphan.NewDeleter(x.Classes), 1).Strays(x.Ctx(), x.Chain)
			if err != nil || r.Young != 1 || r.Deleted != 0 {
				t.Fatalf("%+v, %v", r, err)
			}
		}
		x.Clock.Advance(audittest.ReadGrace / 2)
	}
}
