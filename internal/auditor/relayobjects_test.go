package auditor_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// relayTier counts the listings of relay objects, and can make them and their deletion go wrong.
type relayTier struct {
	*audittest.Tier
	listings int
	skew     time.Duration // of the database's clock
	fault    func(faultstore.Call) faultstore.Fault
}

// newRelayTier returns a tier whose daily sweep has just run.
func newRelayTier(t *testing.T, zone string) *relayTier {
	x := &relayTier{Tier: newTier(t), fault: func(faultstore.Call) faultstore.Fault { return faultstore.Fault{} }}
	once(x.Tier, x.sweeper(auditor.Config{}))
	x.Must(topic.Announce(x.Ctx(), x.DB, x.Chain, 1, topic.Leader{Address: "w1:9092", Zone: zone}))
	return x
}

func (x *relayTier) sweeper(cfg auditor.Config) *auditor.Auditor {
	cfg.Duties = []string{string(catalog.DutySweep)}
	faulty := faultstore.Wrap(x.Mem, func(c faultstore.Call) faultstore.Fault {
		if c.Op == objstore.OpList && c.Key == relayobject.Prefix {
			x.listings++
		}
		return x.fault(c)
	})
	return x.AuditorOn("a", cfg, x.Open(faulty), skewedDatabase{x.DB, x.skew})
}

func (x *relayTier) publish() { x.Slot(audittest.Write{Stream: "s", Rows: 1, Size: 8}) }

type skewedDatabase struct {
	catalog.Catalog
	skew time.Duration
}

func (c skewedDatabase) Now(ctx context.Context) (time.Time, error) {
	now, err := c.Catalog.Now(ctx)
	return now.Add(c.skew), err
}

func putRelayObjects(x *audittest.Tier, n int) {
	for range n {
		_, err := x.Store.PutOnce(x.Ctx(), relayobject.NewID().Key(), []byte("x"), nil)
		x.Must(err)
	}
}

func wantRelayObjects(x *audittest.Tier, want int) {
	x.T.Helper()
	if got := len(slices.DeleteFunc(x.Keys(), func(key string) bool { return !relayobject.IsKey(key) })); got != want {
		x.T.Fatalf("%d relay objects, want %d", got, want)
	}
}

func TestRelayObjectsAreKeptForFiveMinutes(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	const perMinute = 30 * 60
	x := newRelayTier(t, "a")
	a := x.sweeper(auditor.Config{})
	for minute := 1; minute <= 8; minute++ {
		x.listings = 0
		x.publish()
		putRelayObjects(x.Tier, perMinute)
		auditFor(x.Tier, a, 40*time.Second, 20*time.Second)
		wantRelayObjects(x.Tier, min(minute, 5)*perMinute)
		if x.listings > 11 {
			t.Errorf("%d LIST requests in minute %d", x.listings, minute)
		}
		x.Clock.Advance(20 * time.Second)
	}
	auditFor(x.Tier, a, relayobject.Life, time.Minute)
	wantRelayObjects(x.Tier, 0)
	x.listings = 0
	auditFor(x.Tier, a, time.Hour, time.Minute)
	if deleted := a.Summary().Duties["sweep"].Outcomes["relay objects deleted"]; deleted != 8*perMinute || x.listings > 0 {
		t.Errorf("counted %d deletions, and listed %d times afterwards", deleted, x.listings)
	}
}

func TestListingsWithoutRelaying(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		zone    string
		busy    bool
		perHour int
	}{{"", false, 0}, {"", true, 0}, {"a", false, 0}, {"a", true, 12}} {
		x := newRelayTier(t, c.zone)
		a := x.sweeper(auditor.Config{Sweep: true})
		once(x.Tier, a)
		x.listings = 0
		for range 60 {
			if c.busy {
				x.publish()
			}
			auditFor(x.Tier, a, time.Minute, time.Minute)
		}
		if x.listings != c.perHour {
			t.Errorf("%+v: %d listings", c, x.listings)
		}
	}
}

func TestSweepDeletesLeftoverRelayObjectsOnly(t *testing.T) {
	t.Parallel()
	x := newTier(t)
	const foreign = relayobject.Prefix + "notes.txt"
	_, err := x.Store.PutOnce(x.Ctx(), foreign, []byte("x"), nil)
	x.Must(err)
	x.Damaged = true // fsck reports the foreign key
	putRelayObjects(x, 3)

	settings, err := x.DB.Settings(x.Ctx())
	x.Must(err)
	stamp, err := segment.EncodeStamp(segment.Stamp{Deployment: settings.Deployment, Class: "other"})
	x.Must(err)
	other, inOther := x.Another(), relayobject.NewID().Key()
	for _, key := range []string{segment.StampKey(), inOther} {
		_, err = other.PutOnce(x.Ctx(), key, stamp, nil)
		x.Must(err)
	}
	deps := x.Auditor("a", auditor.Config{}).Deps
	deps.Classes = objstore.Classes{"standard": {x.Store}, "other": {other}}
	a, err := auditor.New(deps, auditor.Config{})
	x.Must(err)

	if reported := once(x, a).Duties["sweep"].Kept["unknown shape"]; reported != 1 {
		t.Errorf("the sweep reported %d keys, want only the foreign one", reported)
	}
	wantRelayObjects(x, 3)
	auditFor(x, a, relayobject.Life, time.Minute)
	wantRelayObjects(x, 0)
	if _, err := other.Head(x.Ctx(), inOther); !errors.Is(err, objstore.ErrNotFound) || !slices.Contains(x.Keys(), foreign) {
		t.Errorf("in the other bucket: %v; in the primary: %v", err, x.Keys())
	}
}

func TestSkewNeverShortensTheLifeOfRelayObjects(t *testing.T) {
	t.Parallel()
	for _, skew := range []time.Duration{time.Hour, -5 * time.Minute, 5 * time.Minute} {
		x := newRelayTier(t, "a")
		x.skew = skew
		putRelayObjects(x.Tier, 1)
		a := x.sweeper(auditor.Config{})
		auditFor(x.Tier, a, relayobject.Life-time.Minute, time.Minute)
		once(x.Tier, x.sweeper(auditor.Config{}))
		wantRelayObjects(x.Tier, 1)
		auditFor(x.Tier, a, time.Minute+max(-skew, 0), time.Minute)
		wantRelayObjects(x.Tier, 0)
	}
}

func TestSingleRunsOverRelayObjects(t *testing.T) {
	t.Parallel()
	x := newRelayTier(t, "a")
	putRelayObjects(x.Tier, 2)
	x.Clock.Advance(relayobject.Life)
	putRelayObjects(x.Tier, 1)
	once(x.Tier, x.sweeper(auditor.Config{}))
	wantRelayObjects(x.Tier, 1)
	x.Clock.Advance(relayobject.Life)
	once(x.Tier, x.sweeper(auditor.Config{}))
	wantRelayObjects(x.Tier, 0)
}

// relayBacklog returns a tier with three pages of expired objects. first is the fate of the first delete request.
func relayBacklog(t *testing.T, first faultstore.Fault) *relayTier {
	x := newRelayTier(t, "a")
	putRelayObjects(x.Tier, 2500)
	x.Clock.Advance(time.Hour)
	x.fault = func(c faultstore.Call) (f faultstore.Fault) {
		if c.Op == objstore.OpDelete {
			f, first = first, faultstore.Fault{}
		}
		return f
	}
	return x
}

func TestTwoAuditorsDeleteTheSameRelayObjects(t *testing.T) {
	t.Parallel()
	var x *relayTier
	x = relayBacklog(t, faultstore.Fault{Before: func() {
		once(x.Tier, x.Auditor("b", auditor.Config{}))
		wantRelayObjects(x.Tier, 0)
	}})
	once(x.Tier, x.sweeper(auditor.Config{}))
	wantRelayObjects(x.Tier, 0)
}

func TestDeniedRelayDeleteEndsTheListing(t *testing.T) {
	t.Parallel()
	x := relayBacklog(t, faultstore.Fault{Kind: faultstore.DeleteFails, Err: objstore.ErrDenied})
	a := x.sweeper(auditor.Config{})
	_, err := a.Once(x.Ctx(), auditor.OnceOptions{})
	if !errors.Is(err, objstore.ErrDenied) || !strings.Contains(err.Error(), "s3:DeleteObject") || x.listings != 1 {
		t.Errorf("after %d listings: %v", x.listings, err)
	}
	x.Clock.Advance(time.Minute)
	once(x.Tier, a)
	wantRelayObjects(x.Tier, 0)
}

func TestReplacedBucketStopsRelayDeletes(t *testing.T) {
	t.Parallel()
	var x *relayTier
	x = relayBacklog(t, faultstore.Fault{After: func() {
		_, err := x.Store.Delete(x.Ctx(), []string{segment.StampKey()})
		x.Must(err)
		x.Clock.Advance(time.Minute)
	}})
	x.Damaged = true
	if _, err := x.sweeper(auditor.Config{}).Once(x.Ctx(), auditor.OnceOptions{}); !errors.Is(err, auditor.ErrNotOurs) {
		t.Errorf("got %v", err)
	}
	wantRelayObjects(x.Tier, 1500)
}

func TestClockStepStopsRelayDeletes(t *testing.T) {
	t.Parallel()
	var x *relayTier
	x = relayBacklog(t, faultstore.Fault{After: func() { x.Clock.Advance(time.Hour) }})
	deps, start := x.sweeper(auditor.Config{}).Deps, x.Clock.Now()
	deps.Clock = func() time.Time { return start }
	a, err := auditor.New(deps, auditor.Config{Concurrency: 1})
	x.Must(err)
	if sum, err := a.Once(x.Ctx(), auditor.OnceOptions{}); err == nil || sum.Held == "" {
		t.Errorf("held %q: %v", sum.Held, err)
	}
	wantRelayObjects(x.Tier, 1500)
}

func TestDeniedRelayDeletesShowAsAStall(t *testing.T) {
	t.Parallel()
	var allowed atomic.Bool
	withRunningAuditor(t, func(x *audittest.Tier, d *auditor.Deps) {
		putRelayObjects(x, 1)
		x.Clock.Advance(time.Hour)
		d.Classes = objstore.Classes{"standard": {x.Open(faultstore.Wrap(x.Mem, func(faultstore.Call) faultstore.Fault {
			if allowed.Load() {
				return faultstore.Fault{}
			}
			return faultstore.Fault{Kind: faultstore.DeleteFails, Err: objstore.ErrDenied, Keys: relayobject.IsKey}
		}))}}
	}, func(x *audittest.Tier, expect func(time.Duration, ...string)) {
		expect(90*time.Second, "sweep")
		allowed.Store(true)
		expect(time.Minute)
		wantRelayObjects(x, 0)
	})
}
