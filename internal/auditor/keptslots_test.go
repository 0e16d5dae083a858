package auditor_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// damagedTier is a tier at the newest format level, whose store refuses to read or delete some keys.
type damagedTier struct {
	*audittest.Tier
	auditor                 *auditor.Auditor
	unreadable, undeletable []string
	uploads                 time.Duration // advances the modification times, which Tamper leaves unchanged
}

type deniedReads struct {
	objstore.Driver
	x *damagedTier
}

func (d deniedReads) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	if slices.Contains(d.x.unreadable, key) {
		return nil, objstore.Info{}, &objstore.Error{Op: "get", Key: key, Kind: objstore.ErrDenied}
	}
	return d.Driver.Get(ctx, key, r, ifMatch)
}

func (d deniedReads) Head(ctx context.Context, key string) (objstore.Info, error) {
	info, err := d.Driver.Head(ctx, key)
	info.Modified = info.Modified.Add(d.x.uploads)
	return info, err
}

func newDamagedTier(tier *audittest.Tier) *damagedTier {
	x := &damagedTier{Tier: tier}
	x.Damaged = true
	x.Must(formatlevel.Initialize(x.Ctx(), x.DB))
	store := x.Open(faultstore.Wrap(deniedReads{x.Mem, x}, func(faultstore.Call) faultstore.Fault {
		return faultstore.Fault{Kind: faultstore.DeleteFails, Keys: func(key string) bool { return slices.Contains(x.undeletable, key) }}
	}))
	cat := journal.New(x.DB, x.Classes).AuditorCatalog()
	var err error
	x.auditor, err = auditor.New(auditor.Deps{
		ID: "a", Catalog: cat, Classes: objstore.Classes{string(segment.ClassStandard): {store}}, Settler: x.Settler(store, cat),
		Logger: audittest.Logger(), Clock: x.Clock.Now, Wait: x.Clock.Wait, Expirer: streamops.New(x.DB, x.Classes, nil),
	}, auditor.Config{Concurrency: 1, Sweep: true})
	x.Must(err)
	return x
}

// slot writes one row to each stream, and returns the slot's key.
func (x *damagedTier) slot(streams ...string) string {
	var writes []audittest.Write
	for _, s := range streams {
		writes = append(writes, audittest.Write{Stream: s, Rows: 1, Size: 200})
	}
	return segment.SlotKey(x.Chain, x.Slot(writes...))
}

// run audits for some read graces, and returns the failures of the last pass.
func (x *damagedTier) run(graces int) (err error) {
	for range 3 * graces {
		_, err = x.auditor.Once(x.Ctx(), auditor.OnceOptions{})
		x.Clock.Advance(audittest.ReadGrace / 3)
	}
	return err
}

func (x *damagedTier) ignoreFailures(graces int) { x.T.Log(x.run(graces)) }

func (x *damagedTier) purge(stream string) {
	s, err := x.DB.DeleteStream(x.Ctx(), stream)
	x.Must(err)
	x.Must(x.DB.Arm(x.Ctx(), catalog.DutyPurge, catalog.StreamID(s.ID), "", 0))
}

// flip corrupts the chunk of the stream "bad".
func (x *damagedTier) flip(key string) {
	refs, err := x.DB.Liveness(x.Ctx(), key)
	x.Must(err)
	bad := refs[slices.IndexFunc(refs, func(r catalog.LiveRef) bool { return r.Stream == "bad" })]
	x.Mem.Tamper(key, func(b []byte) []byte {
		b[bad.Offset+bad.Stored/2] ^= 1
		return b
	})
}

func (x *damagedTier) truncate(key string) {
	x.Mem.Tamper(key, func(b []byte) []byte { return b[:10] })
}

func (x *damagedTier) rows(stream string) (n int) {
	r, err := coldload.New(x.DB, x.Classes, coldload.Config{Clock: x.Clock.Now})
	x.Must(err)
	for _, err := range r.Rows(x.Ctx(), stream, segment.Pos{}, segment.Pos{}) {
		x.Must(err)
		n++
	}
	return n
}

func (x *damagedTier) wantSlots(want ...string) {
	x.T.Helper()
	if got := x.Slots(); !slices.Equal(got, want) {
		x.T.Fatalf("the bucket has the slots %v, want %v; trim-checks: %+v", got, want, x.Markers(catalog.DutyTrimCheck))
	}
}

func (x *damagedTier) wantMarkers(d catalog.Duty, n int) {
	x.T.Helper()
	if got := x.Markers(d); len(got) != n {
		x.T.Fatalf("want %d %s markers, got %+v", n, d, got)
	}
}

// wantRemedy checks that explain names the cause, and for a corrupt slot both ways to release it.
func (x *damagedTier) wantRemedy(key string) {
	x.T.Helper()
	e, err := (&check.Explainer{Catalog: x.DB, Classes: x.Classes}).Key(x.Ctx(), key)
	x.Must(err)
	if why := strings.Join(e.Why, "\n"); !strings.Contains(why, "kept: this one") {
		x.T.Errorf("explain does not list the slot as kept: %s", why)
	}
	situation, advice := check.IsDamaged, []string{"restore", "accept-loss " + key, lostrows.CopyDir + "/"}
	if len(x.unreadable) > 0 { // only for the auditor
		situation, advice = check.OwesSettle, []string{objstore.ErrDenied.Error()}
	}
	for _, want := range advice {
		if e.Situation != situation || !strings.Contains(strings.Join(e.Next, "\n"), want) {
			x.T.Errorf("explain reports %s and advises %q, want %s and %q", e.Situation, e.Next, situation, want)
		}
	}
}

func TestRestoredSlotOutlivesItsRefsByAGrace(t *testing.T) {
	x := newDamagedTier(newTier(t))
	key := x.slot("bad")
	x.slot("good")
	x.flip(key)
	x.ignoreFailures(6)
	x.flip(key) // restores it
	releases := func() int {
		records, err := catalog.AllState(x.Ctx(), x.DB, statetable.Kept)
		x.Must(err)
		return len(records)
	}
	pass := func() {
		x.Clock.Advance(audittest.ReadGrace / 4)
		_, err := x.auditor.Once(x.Ctx(), auditor.OnceOptions{})
		t.Log(err)
	}
	for i := 0; i < 40 && releases() == 0; i++ {
		pass()
	}
	for range 3 { // a failure neither shortens nor restarts the grace
		m, err := x.DB.Marker(x.Ctx(), catalog.DutyTrimCheck, key)
		x.Must(err)
		x.Must(x.DB.Postpone(x.Ctx(), m.MarkerRef, 0, "a failure"))
		pass()
		x.wantSlots(key)
	}
	pass()
	pass()
	x.wantSlots()
	if x.rows("bad") != 1 || releases() != 0 {
		t.Errorf("%d rows and %d records remain, want 1 and 0", x.rows("bad"), releases())
	}
}

// A slow run outlasts its own pause of the chain, and then finds that the slot's retry is not due.
func TestASlowRunStillReportsAFailedSlot(t *testing.T) {
	for name, c := range map[string]struct {
		harm     func(*damagedTier, string)
		reported func(error) bool
	}{
		"corrupt":    {(*damagedTier).flip, segment.IsStructural},
		"unreadable": {func(x *damagedTier, key string) { x.unreadable = []string{key} }, func(err error) bool { return errors.Is(err, objstore.ErrDenied) }},
	} {
		t.Run(name, func(t *testing.T) {
			x := newDamagedTier(audittest.New(t, memstore.Options{}))
			c.harm(x, x.slot("bad"))
			x.slot("good")
			x.Clock.Advance(time.Hour)
			var readings atomic.Int64
			a, err := auditor.New(auditor.Deps{
				ID: "slow", Catalog: x.DB, Classes: x.Classes, Settler: x.Settler(x.Open(deniedReads{x.Mem, x}), x.DB), Logger: audittest.Logger(), Wait: x.Clock.Wait,
				Clock: func() time.Time { return x.Clock.Now().Add(time.Duration(readings.Add(1)) * time.Millisecond) },
			}, auditor.Config{Duties: []string{string(catalog.DutySettle)}, Backoff: time.Microsecond})
			x.Must(err)
			if _, err := a.Once(x.Ctx(), auditor.OnceOptions{ReportBackoff: true}); !c.reported(err) {
				t.Errorf("got %v, want the slot's failure", err)
			}
		})
	}
}

func TestOnlyDamagedSlotsAreKept(t *testing.T) {
	effort.Long(t)
	restore := func(x *damagedTier, originals map[string][]byte) {
		x.unreadable = nil
		for key, body := range originals {
			x.Mem.Tamper(key, func([]byte) []byte { return body })
		}
		x.ignoreFailures(4)
		if n := x.rows("bad"); n != 5 {
			x.T.Errorf("the restored stream has %d rows", n)
		}
	}
	accept := func(x *damagedTier, originals map[string][]byte) {
		for key := range originals {
			_, err := check.ProveLoss(x.Ctx(), x.DB, x.Classes, key, "bad")
			x.Must(err)
			_, err = x.DB.AcceptLoss(x.Ctx(), key, "bad")
			x.Must(err)
		}
	}
	purge := func(x *damagedTier, _ map[string][]byte) { x.purge("bad") }
	expire := func(x *damagedTier, _ map[string][]byte) { x.Raise(5) }
	deny := func(x *damagedTier, key string) { x.unreadable = append(x.unreadable, key) }
	for name, c := range map[string]struct {
		open    func(testing.TB, memstore.Options) *audittest.Tier
		damage  func(*damagedTier, string)
		release func(*damagedTier, map[string][]byte)
	}{
		"corrupt and restored":         {audittest.NewOnSQLite, (*damagedTier).flip, restore},
		"corrupt and purged":           {audittest.New, (*damagedTier).flip, purge},
		"corrupt and expired":          {audittest.New, (*damagedTier).flip, expire},
		"truncated and accepted":       {audittest.New, (*damagedTier).truncate, accept},
		"unreadable for a while":       {audittest.New, deny, restore},
		"without compaction, restored": {audittest.NewPlain, (*damagedTier).flip, restore},
		"without compaction, accepted": {audittest.NewPlain, (*damagedTier).truncate, accept},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := newDamagedTier(c.open(t, memstore.Options{}))
			keys := []string{x.slot("bad", "good"), x.slot("bad"), x.slot("bad", "private"), x.slot("bad"), x.slot("bad", "good", "private")}
			damaged, originals := []string{keys[1], keys[3]}, map[string][]byte{}
			for _, key := range damaged {
				originals[key] = bytes.Clone(x.Mem.Dump()[key])
				c.damage(x, key)
			}
			x.purge("private")
			x.ignoreFailures(4)
			x.wantSlots(damaged...)
			if err := x.run(8); err == nil || !strings.Contains(err.Error(), segment.SegPrefix) {
				t.Errorf("the auditor does not report a slot: %v", err)
			}
			x.wantSlots(damaged...)
			x.wantMarkers(catalog.DutyPurge, 0)
			report, err := check.Fsck(x.Ctx(), x.DB, x.Classes, check.Config{})
			x.Must(err)
			if len(report.Damage)+len(x.unreadable) != 2 || x.rows("good") != 2 {
				t.Errorf("%d good rows; fsck reports %+v", x.rows("good"), report.Damage)
			}
			x.wantRemedy(damaged[0])

			c.release(x, originals)
			x.Must(x.run(6))
			x.wantSlots()
			x.wantMarkers(catalog.DutyTrimCheck, 0)
			x.wantMarkers(catalog.DutyPurge, 0)
			x.Damaged = false
		})
	}
}

func TestPurgeWaitsForItsRowsInAKeptSlot(t *testing.T) {
	x := newDamagedTier(newTier(t))
	key := x.slot("bad", "private")
	x.slot("good", "private")
	x.flip(key)
	x.purge("private")
	x.ignoreFailures(12)
	x.wantSlots(key)
	x.wantMarkers(catalog.DutyPurge, 1)
	if reason := x.Markers(catalog.DutyPurge)[0].LastError; !strings.Contains(reason, key) {
		t.Errorf("the purge does not name the slot: %q", reason)
	}
	_, err := x.DB.AcceptLoss(x.Ctx(), key, "bad")
	x.Must(err)
	x.Must(x.run(6))
	x.wantSlots()
	x.wantMarkers(catalog.DutyPurge, 0)
}

func TestRepairIsRecordedAndEndsTheBackoff(t *testing.T) {
	x := newDamagedTier(newTier(t))
	key := x.slot("bad")
	x.slot("good")
	x.flip(key)
	x.ignoreFailures(6)
	m := x.Markers(catalog.DutySettle)[0]
	x.Must(x.DB.Postpone(x.Ctx(), m.MarkerRef, 24*time.Hour, m.LastError))
	for want := range 2 { // the first upload is still corrupt
		if want == 1 {
			x.flip(key)
		}
		x.uploads++
		x.ignoreFailures(1)
		events, err := x.DB.AuditRows(x.Ctx(), 0, 1000)
		x.Must(err)
		events = slices.DeleteFunc(events, func(e catalog.AuditRow) bool { return e.Kind != lostrows.RepairedEvent })
		if len(events) != want {
			t.Fatalf("want %d repairs, got %+v", want, events)
		}
		x.wantMarkers(catalog.DutySettle, 1-want)
	}
}
