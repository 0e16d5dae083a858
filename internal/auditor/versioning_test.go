package auditor_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
)

// configured is a bucket with settings that a test can change.
type configured struct {
	objstore.Driver
	settings atomic.Pointer[objstore.Settings]
	requests atomic.Int64
}

func (c *configured) Settings(context.Context) (objstore.Settings, error) {
	c.requests.Add(1)
	return *c.settings.Load(), nil
}

func TestPurgeChecksVersioning(t *testing.T) {
	t.Parallel()
	unknown := func(kind error) objstore.Settings {
		return objstore.Settings{Unknown: map[string]error{"Versioning": &objstore.Error{Op: "get", Kind: kind}}}
	}
	for name, c := range map[string]struct {
		settings         objstore.Settings
		accept, complete bool
		alarms, caveats  int
	}{
		"off":         {complete: true},
		"enabled":     {settings: objstore.Settings{Versioning: "Enabled"}, alarms: 1},
		"object lock": {settings: objstore.Settings{ObjectLock: true}, alarms: 1},
		"accepted":    {settings: objstore.Settings{Versioning: "Enabled"}, accept: true, complete: true, caveats: 1},
		"suspended":   {settings: objstore.Settings{Versioning: "Suspended"}, complete: true, caveats: 1},
		"unavailable": {settings: unknown(objstore.ErrUnavailable)},
		"denied":      {settings: unknown(objstore.ErrDenied), complete: true, caveats: 1},
		"unsupported": {settings: unknown(objstore.ErrUnsupported), complete: true},

		"soft delete":             {settings: objstore.Settings{SoftDelete: time.Hour}, alarms: 1},
		"soft delete accepted":    {settings: objstore.Settings{SoftDelete: time.Hour}, accept: true, complete: true, caveats: 1},
		"soft delete unavailable": {settings: objstore.Settings{Unknown: map[string]error{"Versioning": objstore.ErrDenied, "SoftDelete": objstore.ErrUnavailable}}},
		"retention":               {settings: objstore.Settings{ObjectLock: true, Retention: "a legal hold"}, alarms: 1},
		"unreadable": {
			settings: objstore.Settings{Unknown: unknown(objstore.ErrUnsupported).Unknown, Advice: map[string]string{"Versioning": "turn it off"}},
			complete: true, caveats: 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := audittest.New(t, memstore.Options{})
			x.Slot(audittest.Write{Stream: "s", Rows: 2, Size: 8})
			drop(x, "s")
			(&erasure{Tier: x}).purge("s")
			bucket := &configured{Driver: x.Mem}
			a := x.AuditorOn("a", auditor.Config{AcceptVersioned: c.accept}, x.Open(bucket), x.DB)
			run := func(s objstore.Settings) {
				bucket.settings.Store(&s)
				for range 10 {
					_, _ = a.Once(x.Ctx(), auditor.OnceOptions{}) // the markers show the outcome
					x.Clock.Advance(audittest.ReadGrace)
				}
			}
			run(c.settings)
			left := x.Markers(catalog.DutyPurge)
			if (len(left) == 0) != c.complete || len(left) > 0 && left[0].LastError == "" {
				t.Errorf("purge markers: %+v", left)
			}
			alarms, caveats := len(x.Audited("versioning")), len(x.Audited("purge-versions"))
			if alarms != c.alarms || a.Summary().Versioned != c.alarms || caveats != c.caveats {
				t.Errorf("%d alarms, %d versioned buckets, %d caveats", alarms, a.Summary().Versioned, caveats)
			}
			run(objstore.Settings{Versioning: "Suspended"})
			if left := x.Markers(catalog.DutyPurge); len(left) > 0 || a.Summary().Versioned > 0 {
				t.Errorf("after versioning was suspended: %+v", left)
			}
		})
	}
}

func TestIdleAuditorNoticesVersioning(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := audittest.New(t, memstore.Options{})
		bucket := &configured{Driver: x.Mem}
		bucket.settings.Store(&objstore.Settings{})
		a := x.AuditorOn("a", auditor.Config{Interval: time.Hour, Duties: []string{string(catalog.DutyTeardown)}}, x.Open(bucket), x.DB)
		a.Clock = time.Now
		a.Wait = func(ctx context.Context, d time.Duration) error {
			select {
			case <-time.After(d):
			case <-ctx.Done():
			}
			return ctx.Err()
		}
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- a.Run(ctx) }()
		synctest.Wait()
		bucket.settings.Store(&objstore.Settings{Versioning: "Enabled"})
		time.Sleep(time.Hour)
		stop()
		x.Must(<-done)
		if alarms, n := len(x.Audited("versioning")), bucket.requests.Load(); alarms != 1 || a.Summary().Versioned != 1 || n > 7 {
			t.Errorf("%d alarms and %d checks in an hour", alarms, n)
		}
	})
}
