package reap_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/probe"
	"github.com/strandline/strandline/reap"
	"github.com/strandline/strandline/segment"
)

func TestReapTakesTwoPhasesAndTwoGraces(t *testing.T) {
	x := settled(t, "s")
	r := dead(x, "s")
	if got := r.reapOnce(); len(got) != 0 {
		t.Fatalf("due right after the death: %+v", got)
	}
	x.Clock.Advance(audittest.ReadGrace)
	if got := r.outcome(); got != reap.Confirmed {
		t.Fatalf("first look: %s, want confirmed", got)
	}
	if got := r.reapOnce(); len(got) != 0 {
		t.Fatalf("due right after the first look: %+v", got)
	}
	x.Clock.Advance(audittest.ReadGrace - time.Second)
	if got := r.reapOnce(); len(got) != 0 {
		t.Fatalf("due a second before the grace ends: %+v", got)
	}
	x.Clock.Advance(time.Second)
	before := x.Store.Counters()
	if got := r.outcome(); got != reap.Reaped {
		t.Fatalf("second look: %s, want reaped", got)
	}
	// I9: per reaped object at most two probes and its share of a delete.
	spent := x.Store.Counters().Sub(before)
	if spent.Requests[objstore.OpGet] != 1 || spent.Requests[objstore.OpDelete] != 1 || spent.Total() != 2 {
		t.Fatalf("requests %v, want one GET and one delete", spent.Requests)
	}
	if got := x.Settled(); len(got) != 0 {
		t.Fatalf("%v stand", got)
	}
	in := x.Intents()
	if len(in) != 1 || in[0].State != catalog.IntentBurned {
		t.Fatalf("intents %+v, want the key burned", in)
	}
	x.RunDry()
	x.MustBeClean()
}

// K3: grace runs from an object's death, not from its age.
func TestK3SupersededNowThoughWritten30DaysAgo(t *testing.T) {
	x := settled(t, "s")
	key := x.Settled()[0]
	x.Clock.Advance(30 * 24 * time.Hour)
	died := x.Clock.Now()
	r := dead(x, "s")
	for x.Clock.Now().Sub(died) < audittest.ReadGrace {
		if _, _, err := x.Store.ReadSuffix(t.Context(), key, 100); err != nil {
			t.Fatalf("%v after its last ref died: %v", x.Clock.Now().Sub(died), err)
		}
		r.reapOnce()
		x.Clock.Advance(time.Minute)
	}
	x.RunDry()
	x.MustBeClean()
}

// K4: a live key on the delete list is dropped, counted and recorded.
func TestK4LiveKeyOnTheDeleteListIsDropped(t *testing.T) {
	x := settled(t, "s", "t")
	x.Damaged = true // the catalog is made to lie below
	confirmed(x, "s", "t")
	lie := &lyingCatalog{Catalog: x.DB, key: segment.StreamKey("s", 1, 1, 0)}
	r := roomsOn(x, x.Store, lie)
	results := r.reapOnce()
	if len(results) != 2 {
		t.Fatalf("%d results", len(results))
	}
	for _, res := range results {
		if res.Marker.ID == lie.key && (res.Outcome != reap.Dropped || !errors.Is(res.Err, probe.ErrDamage)) {
			t.Errorf("the live key: %s (%v), want dropped", res.Outcome, res.Err)
		}
		if res.Marker.ID != lie.key && (res.Outcome != reap.Reaped || res.Err != nil) {
			t.Errorf("the dead key: %s (%v), want reaped", res.Outcome, res.Err)
		}
	}
	if got := x.Settled(); !slices.Equal(got, []string{lie.key}) {
		t.Errorf("%v stand, want %s", got, lie.key)
	}
	if rows, err := x.DB.AuditRows(t.Context(), 0, 1000); err != nil || !slices.ContainsFunc(rows, func(r catalog.AuditRow) bool { return r.Kind == "damage" && r.Subject == lie.key }) {
		t.Errorf("no damage was recorded (%v)", err)
	}
}

// lyingCatalog names key again after it was condemned.
type lyingCatalog struct {
	catalog.Catalog
	key       string
	condemned atomic.Bool
}

func (l *lyingCatalog) CondemnKey(ctx context.Context, m catalog.MarkerRef) error {
	err := l.Catalog.CondemnKey(ctx, m)
	if err == nil && m.ID == l.key {
		l.condemned.Store(true)
	}
	return err
}

func (l *lyingCatalog) Liveness(ctx context.Context, key string) ([]catalog.LiveRef, error) {
	refs, err := l.Catalog.Liveness(ctx, key)
	if err == nil && key == l.key && l.condemned.Load() {
		refs = append(refs, catalog.LiveRef{Ref: catalog.Ref{Key: key, Stream: "s", Kind: catalog.RefStream}})
	}
	return refs, err
}

// K35: per-key errors inside a 200. K11: one failing key holds up no other.
func TestK35ThreeOfAThousandFail(t *testing.T) {
	// The 1,000 keys of one call are objstore's test of this number; here so many
	// objects would take a minute to make under the race detector.
	const n = 200
	var names []string
	for i := range n {
		names = append(names, fmt.Sprintf("s%03d", i))
	}
	x := settled(t, names...)
	confirmed(x, names...)
	bad := func(key string) bool {
		return strings.Contains(key, "/s007/") || strings.Contains(key, "/s020/") || strings.Contains(key, "/s059/")
	}
	broken := true
	driver := faultstore.Wrap(x.Mem, func(c faultstore.Call) faultstore.Fault {
		if !broken {
			return faultstore.Fault{}
		}
		return faultstore.Fault{Kind: faultstore.DeleteFails, Keys: bad, Err: objstore.ErrDenied}
	})
	r := roomsOn(x, x.Open(driver), x.DB)
	reaped, failed := 0, 0
	for _, res := range r.reapOnce() {
		switch {
		case res.Err != nil && bad(res.Marker.ID):
			failed++
		case res.Err == nil && res.Outcome == reap.Reaped:
			reaped++
		default:
			t.Errorf("%s: %s (%v)", res.Marker.ID, res.Outcome, res.Err)
		}
	}
	if reaped != n-3 || failed != 3 || driver.Hits() == 0 {
		t.Fatalf("%d reaped, %d failed, want %d and 3", reaped, failed, n-3)
	}
	if got := x.Settled(); len(got) != 3 {
		t.Fatalf("%v stand, want the three", got)
	}
	if ms := x.Markers(catalog.DutyReapCheck); len(ms) != 3 {
		t.Fatalf("%d markers stand, want 3", len(ms))
	}
	broken = false
	x.RunDry()
	x.MustBeClean()
}

// K12: after a lost compare-and-set no delete follows.
func TestK12NoDeleteAfterALostCondemn(t *testing.T) {
	x := settled(t, "s")
	r := confirmed(x, "s")
	taken := r.take(catalog.DutyReapCheck)
	// An arm during the run: the confirmation is taken back.
	x.Must(x.DB.Arm(t.Context(), catalog.DutyReapCheck, taken[0].ID, segment.ClassStandard, audittest.ReadGrace))
	before := x.Store.Counters()
	results := r.reaper.RunOnce(t.Context(), taken)
	if results[0].Outcome != reap.Refused || !errors.Is(results[0].Err, catalog.ErrConflict) {
		t.Fatalf("%s (%v), want refused", results[0].Outcome, results[0].Err)
	}
	if n := x.Store.Counters().Sub(before).Requests[objstore.OpDelete]; n != 0 {
		t.Fatalf("%d deletes after a lost condemn", n)
	}
	if len(x.Settled()) != 1 {
		t.Fatal("the object is gone")
	}
	x.RunDry()
	x.MustBeClean()
}

// An arm during a run is never lost: the marker stays, unconfirmed, and is due.
func TestArmDuringTheFirstPhase(t *testing.T) {
	x := settled(t, "s")
	r := dead(x, "s")
	x.Clock.Advance(audittest.ReadGrace)
	taken := r.take(catalog.DutyReapCheck)
	x.Must(x.DB.Arm(t.Context(), catalog.DutyReapCheck, taken[0].ID, segment.ClassStandard, 0))
	if res := r.reaper.RunOnce(t.Context(), taken); res[0].Outcome != reap.ArmedSince || res[0].Err != nil {
		t.Fatalf("%s (%v), want armed since", res[0].Outcome, res[0].Err)
	}
	if again := r.take(catalog.DutyReapCheck); len(again) != 1 || again[0].Confirmed {
		t.Fatalf("markers %+v, want it due and unconfirmed", again)
	}
	x.RunDry()
	x.MustBeClean()
}

// K16: any error in reading refs: zero deletes in that pass.
func TestK16FailedRefReadEndsThePassWithoutADelete(t *testing.T) {
	for call := 1; call <= 6; call++ { // three probes, then three re-checks
		t.Run(fmt.Sprint(call), func(t *testing.T) {
			x := settled(t, "a", "b", "c")
			confirmed(x, "a", "b", "c")
			seen := 0
			f := &audittest.Faults{Pick: func(_ int, c string) audittest.Form {
				if c == "Liveness" {
					if seen++; seen == call {
						return audittest.NotApplied
					}
				}
				return audittest.Fine
			}}
			f.Start()
			before := x.Settled()
			for _, res := range faulty(x, f).reapOnce() {
				if res.Err == nil {
					t.Errorf("%s: %s without an error", res.Marker.ID, res.Outcome)
				}
			}
			if f.Hit() == "" {
				t.Fatal("the fault was not hit")
			}
			if slices.ContainsFunc(f.Calls(), func(c string) bool { return strings.HasPrefix(c, "store delete") }) || !slices.Equal(before, x.Settled()) {
				t.Fatal("a delete followed")
			}
			f.Heal()
			x.RunDry()
			x.MustBeClean()
		})
	}
}

func TestProbeStandsAndGCWorthy(t *testing.T) {
	x := newTier(t)
	x.Slot(audittest.Write{Stream: "a", Rows: 3, Size: 40}, audittest.Write{Stream: "b", Rows: 3, Size: 40})
	x.RunDry()
	r := dead(x, "a") // half of a pack
	x.Clock.Advance(audittest.ReadGrace)
	if got := r.outcome(); got != reap.Stands {
		t.Fatalf("half a small pack: %s, want stand", got)
	}
	if ms := x.Markers(catalog.DutyReapCheck); len(ms) != 0 {
		t.Fatalf("markers %+v: a standing object's check resolves", ms)
	}
	x.RunDry()
	x.MustBeClean()
}

// Crash table: "a killer's arm-before-kill, before the kill".
func TestPrematureReapCheckStandsDown(t *testing.T) {
	x := settled(t, "s")
	x.Must(x.DB.Arm(t.Context(), catalog.DutyReapCheck, x.Settled()[0], segment.ClassStandard, 0))
	before := x.Store.Counters()
	if got := plain(x).outcome(); got != reap.Stands {
		t.Fatalf("%s, want stand", got)
	}
	if n := x.Store.Counters().Sub(before).Total(); n != 1 {
		t.Fatalf("%d requests, want one GET", n)
	}
	x.MustBeClean()
}

// Crash table: "the batch delete, before its markers resolve".
func TestDeletedBeforeItsMarkerResolved(t *testing.T) {
	x := settled(t, "s")
	confirmed(x, "s")
	f := &audittest.Faults{Pick: audittest.Cut(1, func(c string) bool { return strings.HasPrefix(c, "store delete") })}
	f.Start()
	faulty(x, f).reapOnce()
	if f.Hit() == "" || len(x.Settled()) != 0 {
		t.Fatal("the cut was not after the delete")
	}
	f.Heal()
	x.Clock.Advance(time.Minute)
	if got := plain(x).outcome(); got != reap.GoneBefore {
		t.Fatalf("%s, want gone", got)
	}
	if in := x.Intents(); len(in) != 1 || in[0].State != catalog.IntentBurned {
		t.Fatalf("intents %+v, want the key burned", in)
	}
	x.RunDry()
	x.MustBeClean()
}

// Crash table: "the unconfirmed all-dead probe".
func TestCutAfterTheFirstLookProbesAgainBeforeDeleting(t *testing.T) {
	x := settled(t, "s")
	dead(x, "s")
	x.Clock.Advance(audittest.ReadGrace)
	f := &audittest.Faults{Pick: audittest.Cut(1, func(c string) bool { return c == "Confirm" })}
	f.Start()
	faulty(x, f).reapOnce()
	f.Heal()
	if ms := x.Markers(catalog.DutyReapCheck); len(ms) != 1 || !ms[0].Confirmed || ms[0].Due.Sub(x.Clock.Now()) != audittest.ReadGrace {
		t.Fatalf("markers %+v, want one confirmed, one grace out", ms)
	}
	x.RunDry()
	x.MustBeClean()
}

// An object that is gone without a delete of ours is recorded and let go.
func TestGoneWithoutAnExplanationIsRecorded(t *testing.T) {
	x := settled(t, "s")
	r := confirmed(x, "s")
	key := x.Settled()[0]
	if _, err := x.Mem.Delete(t.Context(), []string{key}); err != nil { // somebody else's hand
		t.Fatal(err)
	}
	if got := r.outcome(); got != reap.GoneAlone {
		t.Fatalf("%s, want unexplained", got)
	}
	rows, err := x.DB.AuditRows(t.Context(), 0, 1000)
	x.Must(err)
	if !slices.ContainsFunc(rows, func(r catalog.AuditRow) bool { return r.Kind == "gone" && r.Subject == key }) {
		t.Fatal("nothing was recorded")
	}
	x.RunDry()
	x.MustBeClean()
}

func TestSweepReapEveryCallFails(t *testing.T) {
	audittest.Sweep(t, audittest.AllForms(), func(t *testing.T, f *audittest.Faults) {
		x := settled(t, "s", "t")
		confirmed(x, "s", "t")
		f.Start()
		r := faulty(x, f)
		results := r.reapOnce()
		if f.Hit() == "" && (len(results) != 2 || results[0].Outcome != reap.Reaped) {
			t.Fatalf("no fault, yet %+v", results)
		}
		f.Heal()
		x.Clock.Advance(time.Minute)
		x.RunDry()
		x.MustBeClean()
	})
}

func TestSweepConfirmEveryCallFails(t *testing.T) {
	audittest.Sweep(t, audittest.AllForms(), func(t *testing.T, f *audittest.Faults) {
		x := settled(t, "s")
		dead(x, "s")
		x.Clock.Advance(audittest.ReadGrace)
		f.Start()
		faulty(x, f).reapOnce()
		f.Heal()
		if len(x.Settled()) != 1 {
			t.Fatal("deleted after one look")
		}
		x.Clock.Advance(time.Minute)
		x.RunDry()
		x.MustBeClean()
	})
}
