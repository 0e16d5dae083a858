package auditor_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/segment"
)

func keyStored(x *audittest.Tier, id mirrortable.KeyID) bool {
	return slices.Contains(x.Keys(segment.KeyMirror), mirror.KeyObject(id))
}

// auditFor runs an auditor at every step for a while.
func auditFor(x *audittest.Tier, a *auditor.Auditor, span, step time.Duration) {
	x.T.Helper()
	for once(x, a); span > 0; span -= step {
		x.Clock.Advance(step)
		once(x, a)
	}
}

// strayKey stores a key without registering it.
func strayKey(x *audittest.Tier) mirrortable.KeyID {
	id := uuid.New()
	if _, err := mirror.CreateKey(x.Ctx(), catalog.NoMirror{}, x.Classes, id); !errors.Is(err, catalog.ErrMirrorOff) {
		x.T.Fatal(err)
	}
	return id
}

func TestMirrorKeyIsDeletedOneGraceAfterItsLastUse(t *testing.T) {
	t.Parallel()
	x := newTier(t)
	table, a := x.EnableMirror(), x.Auditor("a", auditor.Config{})
	unused, used := x.MirrorKey(), x.MirrorKey()
	publish, err := x.Mirror(used, audittest.Write{Stream: "s", Rows: 2})
	x.Must(err)

	auditFor(x, a, mirrortable.KeyLife+audittest.ReadGrace-time.Minute, time.Minute)
	if !keyStored(x, unused.ID) {
		t.Fatal("a key was deleted within the read grace")
	}
	x.Clock.Advance(time.Minute)
	if once(x, a); keyStored(x, unused.ID) {
		t.Error("the unused key outlived its grace")
	}
	auditFor(x, a, 48*time.Hour, 12*time.Hour) // includes sweeps
	if !keyStored(x, used.ID) {
		t.Fatal("the key of unpublished rows was deleted")
	}
	publish()
	auditFor(x, a, audittest.ReadGrace+time.Minute, time.Minute)
	if status, err := table.Status(x.Ctx()); err != nil || len(status.Keys) > 0 || keyStored(x, used.ID) {
		t.Errorf("left %+v and %v: %v", status.Keys, x.Keys(segment.KeyMirror), err)
	}
}

func TestUnregisteredMirrorKeyIsDeleted(t *testing.T) {
	t.Parallel()
	for name, enabled := range map[string]bool{"mirroring on": true, "mirroring off": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := newTier(t)
			if enabled {
				x.EnableMirror()
			}
			id, a := strayKey(x), x.Auditor("a", auditor.Config{})
			x.Must(x.DB.Arm(x.Ctx(), catalog.DutyOrphan, mirror.KeyObject(id), segment.ClassStandard, 0))
			if auditFor(x, a, audittest.OrphanGrace-10*time.Minute, 10*time.Minute); !keyStored(x, id) {
				t.Fatal("deleted within the orphan grace")
			}
			unmarked := strayKey(x)
			if auditFor(x, a, 30*time.Minute, time.Minute); keyStored(x, id) {
				t.Error("outlived the orphan grace")
			}
			x.Clock.Advance(auditor.DefaultSweepEvery)
			if err := x.Fsck(true); err == nil || !strings.Contains(err.Error(), unmarked.String()) {
				t.Errorf("fsck: %v", err)
			}
			if auditFor(x, a, 20*time.Minute, time.Minute); keyStored(x, unmarked) {
				t.Error("the sweep missed a key")
			}
		})
	}
}

func TestDisableHandsAnUnregisteredKeyToTheAuditor(t *testing.T) {
	t.Parallel()
	x := newTier(t)
	x.EnableMirror()
	id := strayKey(x)
	_, err := mirror.Disable(x.Ctx(), x.DB, x.Classes, nil)
	x.Must(err)
	if markers := x.Markers(catalog.DutyOrphan); len(markers) != 1 || markers[0].ID != mirror.KeyObject(id) {
		t.Errorf("markers: %+v", markers)
	}
}

// stalledRegistration runs a function between a key's upload and its registration.
type stalledRegistration struct {
	mirrortable.Store
	meanwhile func()
}

func (s stalledRegistration) RegisterKey(ctx context.Context, id mirrortable.KeyID) error {
	s.meanwhile()
	return s.Store.RegisterKey(ctx, id)
}

func TestStalledWriterCannotUseAKeyThatTheAuditorRemoves(t *testing.T) {
	t.Parallel()
	for _, stall := range []time.Duration{0, time.Hour} { // after the sweep
		x := newTier(t)
		table := stalledRegistration{x.EnableMirror(), func() {
			x.Clock.Advance(2 * audittest.OrphanGrace)
			auditFor(x, x.Auditor("a", auditor.Config{}), stall, 10*time.Minute)
		}}
		if _, err := mirror.CreateKey(x.Ctx(), table, x.Classes, uuid.New()); err == nil {
			t.Errorf("after %v the writer got its key", stall)
		}
		x.Damaged = true // the late registration names no object
	}
}

func TestPurgeDeletesTheKeyOfABusyWriterInThreeGraces(t *testing.T) {
	t.Parallel()
	for _, grace := range []time.Duration{audittest.ReadGrace, time.Minute} {
		t.Run(grace.String(), func(t *testing.T) {
			t.Parallel()
			x := newTier(t)
			if grace != audittest.ReadGrace {
				_, err := x.DB.SetReadGrace(x.Ctx(), grace)
				x.Must(err)
				x.Clock.Advance(audittest.ReadGrace)
			}
			x.EnableMirror()
			e, a := &erasure{Tier: x}, x.Auditor("a", auditor.Config{})
			x.Slot(audittest.Write{Stream: "gone", Rows: 2})
			x.SettleAll()
			e.remove()
			x.RunDry() // only the key is left to wait for
			first, created := x.MirrorKey(), x.Clock.Now()
			lost := strayKey(x)
			key, publish := first, func() {}
			e.purge("gone")
			const steps = 20
			for range 3*steps + 1 {
				// The auditor never sees the writer without a piece.
				publish()
				var err error
				if publish, err = x.Mirror(key, audittest.Write{Stream: "kept", Rows: 1}); errors.Is(err, catalog.ErrMirrorKeyRetired) {
					key, created = x.MirrorKey(), x.Clock.Now()
					publish, err = x.Mirror(key, audittest.Write{Stream: "kept", Rows: 1})
				}
				x.Must(err)
				if x.Clock.Now().Sub(created) >= mirrortable.KeyLife-30*time.Second {
					key, created = x.MirrorKey(), x.Clock.Now()
				}
				once(x, x.Auditor("purger", auditor.Config{Duties: []string{"gc"}}))
				if len(x.Markers(catalog.DutyPurge)) == 0 && (keyStored(x, first.ID) || keyStored(x, lost)) {
					t.Fatal("the purge finished before its keys were deleted")
				}
				once(x, a)
				x.Clock.Advance(grace / steps)
			}
			records, err := catalog.AllState(x.Ctx(), x.DB, statetable.Purge)
			if left := x.Markers(catalog.DutyPurge); len(left) > 0 || len(records) > 0 || err != nil {
				t.Errorf("after three graces: %+v, %+v, %v", left, records, err)
			}
		})
	}
}

func TestKeyHeldByARebuildBlocksAPurge(t *testing.T) {
	t.Parallel()
	x := newTier(t)
	e, id := newErasure(x, 256), strayKey(x)
	_, err := x.DB.UpdateState(x.Ctx(), catalog.StateChange{Key: mirror.HeldState, Value: []byte(`["` + id.String() + `"]`)})
	x.Must(err)
	x.Must(x.DB.Arm(x.Ctx(), catalog.DutyOrphan, mirror.KeyObject(id), segment.ClassStandard, 0))
	e.remove()
	e.purge("gone")
	for range 6 {
		if _, err = x.Auditor("a", auditor.Config{}).Once(x.Ctx(), auditor.OnceOptions{}); err == nil || !strings.Contains(err.Error(), "accept-loss --mirror") {
			t.Fatalf("Once: %v", err)
		}
		x.Clock.Advance(auditor.DefaultSweepEvery)
	}
	if !keyStored(x, id) || len(e.holders()) > 0 || len(x.Markers(catalog.DutyPurge)) != 1 {
		t.Fatalf("keys %v, rows in %v, purges %v", x.Keys(segment.KeyMirror), e.holders(), x.Markers(catalog.DutyPurge))
	}
	_, err = x.DB.UpdateState(x.Ctx(), catalog.StateChange{Key: mirror.HeldState, Delete: true, Expect: catalog.AnyVersion})
	x.Must(err)
	if e.audit(auditor.Config{}); keyStored(x, id) || len(x.Markers(catalog.DutyPurge)) > 0 {
		t.Error("the released key or its purge remains")
	}
}

func TestIdleMirrorCostsOneQueryPerKeyLife(t *testing.T) {
	t.Parallel()
	for enabled, want := range map[bool]int{false: 0, true: 3} {
		x, queries := newTier(t), 0
		if enabled {
			x.EnableMirror()
		}
		counted := verbs.Around(x.DB, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			if strings.Contains(v.Name, "Mirror") {
				queries++
			}
			return do(ctx)
		})
		if auditFor(x, x.AuditorOn("a", auditor.Config{}, x.Store, counted), 29*time.Minute, time.Minute); queries != want {
			t.Errorf("enabled %v: %d queries, want %d", enabled, queries, want)
		}
	}
}

func TestFsckVerifiesMirroredRowsAndKeys(t *testing.T) {
	t.Parallel()
	x := newTier(t)
	x.EnableMirror()
	key := x.MirrorKey()
	publish, err := x.Mirror(key, audittest.Write{Stream: "s", Rows: 3})
	x.Must(err)
	x.Must(x.Fsck(false))

	x.Damaged = x.Mem.Tamper(mirror.KeyObject(key.ID), func(b []byte) []byte { return b[:5] })
	report, err := check.Fsck(x.Ctx(), x.DB, x.Classes, check.Config{})
	x.Must(err)
	if len(report.Damage) != 1 || report.Damage[0].First != 1 || report.Damage[0].Last != 3 {
		t.Errorf("damage: %+v", report.Damage)
	}
	publish()
	report, err = check.Fsck(x.Ctx(), x.DB, x.Classes, check.Config{})
	x.Must(err)
	if report.Verdict != check.Rotten || report.Rotten[0].Key != mirror.KeyObject(key.ID) {
		t.Errorf("after publishing: %+v", report)
	}
}
