package rebuild_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/objstore"
)

// watching makes a rebuild look for processes, and calls act ten seconds into each long wait.
func watching(previous catalog.Catalog, act func()) func(*rebuild.Options) {
	const interval = 10 * time.Second
	return func(o *rebuild.Options) {
		o.Previous = previous
		o.Probes = &rebuild.Probes{Ready: func(context.Context, string) bool { return false }, InUse: func(*objstore.Store) bool { return false }}
		o.Wait = func(_ context.Context, d time.Duration) error {
			for ; d > interval; d -= interval {
				time.Sleep(interval)
				act()
			}
			time.Sleep(d)
			return nil
		}
	}
}

func (s *site) heartbeat() {
	must(s.Direct.UpdateState(s.ctx, catalog.StateChange{
		Key: assign.MemberPrefix + "idle", Value: []byte(`{"address":"http://idle","epoch":1}`), Expect: catalog.AnyVersion,
	}))
}

func (s *site) renewAuditor() { must(s.Direct.RegisterAuditor(s.ctx, "idle", auditor.DefaultLease)) }

func TestRunningDeploymentIsRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		evidence   string
		ownCatalog bool
		act        func(*site)
	}{
		{"seg/", false, func(s *site) { s.slot("a") }},
		{"objects were uploaded", false, func(s *site) { s.remove("a") }},
		{`"http://idle" sends heartbeats`, true, (*site).heartbeat},
		{"an auditor still has a lease", true, (*site).renewAuditor},
	} {
		onSite(t, func(s *site) {
			s.slot("a")
			var previous catalog.Catalog
			if c.ownCatalog {
				previous = s.Direct
			}
			o := options(s.Classes, memory.New(memory.Options{}))
			watching(previous, func() { c.act(s) })(&o)
			_, err := rebuild.Run(s.ctx, o)
			if !errors.Is(err, rebuild.ErrLive) || !strings.Contains(err.Error(), c.evidence) {
				s.Fatalf("got %v, want a refusal with %q", err, c.evidence)
			}
			s.ok(check.Verify(s.ctx, s.Direct, s.Classes))
			s.slot("b")
		})
	}
}

func TestRecordsOfDeadProcessesDoNotStopARebuild(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		s.slot("a")
		s.stop()
		s.heartbeat()
		s.renewAuditor()
		if report := s.rebuild(watching(s.Direct, func() {})); report.Incomplete() {
			s.Errorf("incomplete: %+v", report)
		}
	})
}

func TestProcessesOfAStaleCatalogDoNotStopARebuild(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		s.slot("a")
		s.stop()
		stale := s.Direct
		s.rebuild()
		s.Direct = stale
		if report := s.rebuild(watching(stale, func() { s.heartbeat(); s.renewAuditor() })); report.Incomplete() {
			s.Errorf("incomplete: %+v", report)
		}
	})
}

func TestIdleAuditorRespondsOnlyWhileItsCatalogWorks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ catalogErr, want error }{{nil, rebuild.ErrLive}, {catalog.ErrRolledBack, nil}} {
		onSite(t, func(s *site) {
			s.slot("a")
			s.stop()
			go rebuild.RespondToRollCalls(s.ctx, s.Classes, func(context.Context) error { return c.catalogErr })
			o := options(s.Classes, memory.New(memory.Options{}))
			watching(nil, func() {})(&o)
			if _, err := rebuild.Run(s.ctx, o); !errors.Is(err, c.want) {
				s.Errorf("got %v, want %v", err, c.want)
			}
			for info := range s.store.List(s.ctx, "meta/doctor/", "") {
				s.Errorf("%s was left", info.Key)
			}
		})
	}
}
