package auditor_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/failovertest"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
)

// No scan runs here and no lease expires, so only the restarted pass can finish the work.
func TestRetirementSurvivesAFailoverAtEachCall(t *testing.T) {
	for duty, remove := range map[catalog.Duty]func(*erasure){
		catalog.DutyTeardown: (*erasure).remove,
		catalog.DutyReclaim:  func(e *erasure) { e.Raise(3) },
	} {
		t.Run(string(duty), func(t *testing.T) {
			failovertest.Sweep(t, func(t *testing.T, f *failovertest.Failover) {
				e := newErasure(audittest.New(t, memstore.Options{}), 256)
				e.Policy(catalog.Retention{Mode: catalog.RetentionInterest})
				remove(e)
				if !auditThroughFailover(e, f, auditor.Config{Duties: []string{string(duty)}}, 1) {
					return
				}
				refs, err := e.DB.RefsByKey(e.Ctx(), nil, 100)
				e.Must(err)
				for _, r := range refs {
					if r.Dead(r.LiveFrom) {
						t.Errorf("a dead ref of %q remains in %s", r.Stream, r.Key)
					}
				}
			})
		})
	}
}

func TestAllDutiesSurviveAFailoverAtEachCall(t *testing.T) {
	effort.Sweep(t)
	failovertest.Sweep(t, func(t *testing.T, f *failovertest.Failover) {
		e := newErasure(audittest.New(t, memstore.Options{}), 256)
		e.SettleAll()
		e.Slot(audittest.Write{Stream: "kept", Rows: 2, Size: 256})
		e.remove()
		cfg := auditor.Config{GCMaxAge: time.Hour, Concurrency: 1}
		if !auditThroughFailover(e, f, cfg, 5) {
			return
		}
		for range 3 {
			e.Clock.Advance(time.Hour)
			e.audit(cfg)
		}
		if keys := e.holders(); len(keys) > 0 {
			t.Errorf("deleted rows are still stored in %v", keys)
		}
	})
}

// auditThroughFailover runs one auditor, with an hour between its runs. It returns false if the
// bucket had witnessed the lost commit, so that the catalog needs a rebuild.
func auditThroughFailover(e *erasure, f *failovertest.Failover, cfg auditor.Config, runs int) bool {
	e.T.Helper()
	a := e.AuditorOn("a", cfg, e.Store, f.Around(e.DB.(*memory.Catalog)))
	for range runs {
		_, err := a.Once(failovertest.Work(e.Ctx()), auditor.OnceOptions{})
		if f.Lossy && errors.Is(err, catalog.ErrRolledBack) {
			e.Damaged = true
			return false
		}
		e.Must(err)
		e.Clock.Advance(time.Hour)
	}
	return true
}

func TestEveryCommitOfAPassIsBound(t *testing.T) {
	e := newErasure(audittest.New(t, memstore.Options{}), 256)
	e.SettleAll()
	e.remove()
	cat := verbs.Around(e.DB, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		if v.Mutates && v.Name != "RegisterAuditor" && !dbsession.IsBound(ctx) {
			t.Errorf("%s is not bound to a session", v.Name)
		}
		return do(ctx)
	})
	a := e.AuditorOn("a", auditor.Config{GCMaxAge: time.Hour}, e.Store, cat)
	for range 8 {
		_, err := a.Once(e.Ctx(), auditor.OnceOptions{})
		e.Must(err)
		e.Clock.Advance(time.Hour)
	}
	if keys := e.holders(); len(keys) > 0 {
		t.Errorf("deleted rows are still stored in %v", keys)
	}
}
