package mirror_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

func TestMain(m *testing.M) {
	segment.KeepCoders(16) // for the synctest bubbles
	m.Run()
}

// mirroring returns a deployment with three mirrored rows, and the function that publishes them.
func mirroring(t *testing.T) (x *audittest.Tier, table mirrortable.Store, publish func()) {
	x = audittest.New(t, memstore.Options{})
	table = x.EnableMirror()
	publish, err := x.Mirror(x.MirrorKey(), audittest.Write{Stream: "s", Rows: 3})
	x.Must(err)
	return x, table, publish
}

func TestEnable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := audittest.New(t, memstore.Options{})
		for _, want := range []bool{true, false} {
			began := time.Now()
			if changed, err := mirror.Enable(t.Context(), x.DB, x.Classes); err != nil || changed != want {
				t.Fatalf("changed: %v, %v; want %v", changed, err, want)
			}
			if time.Since(began) <= 5*time.Second {
				t.Error("it returned before the writer's next poll")
			}
		}
		if events := x.Audited(mirror.EventKind); len(events) != 1 {
			t.Errorf("events: %v", events)
		}
		_, err := x.Store.Head(t.Context(), witness.Key)
		x.Must(err)
	})
}

// TestDisableAfterAnyFailure fails each catalog operation in turn, before and after it takes effect.
func TestDisableAfterAnyFailure(t *testing.T) {
	t.Parallel()
	for _, applied := range []bool{false, true} {
		for failing, hit := 1, true; hit; failing++ {
			synctest.Test(t, func(t *testing.T) { hit = disableDespite(t, failing, applied) })
		}
	}
}

func disableDespite(t *testing.T, failing int, applied bool) (hit bool) {
	x, table, publish := mirroring(t)
	calls, waits := 0, 0
	faulty := verbs.Around(x.DB, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
		if calls++; calls != failing {
			return do(ctx)
		}
		if applied {
			x.Must(do(ctx))
		}
		return catalog.ErrUnavailable
	})
	waiting := func(backlogs []mirror.Backlog) {
		if len(backlogs) != 1 || backlogs[0].Chain != x.Chain || backlogs[0].Rows != 3 || len(x.Keys(segment.KeyMirror)) != 1 {
			t.Fatalf("waiting for %+v with the keys %v", backlogs, x.Keys(segment.KeyMirror))
		}
		if waits++; waits == 2 {
			publish()
		}
	}
	_, err := mirror.Disable(t.Context(), faulty, x.Classes, waiting)
	if errors.Is(err, catalog.ErrUnavailable) {
		_, err = mirror.Disable(t.Context(), faulty, x.Classes, waiting)
	}
	x.Must(err)
	if keys := x.Keys(segment.KeyMirror); table.Known() != mirrortable.Disabled || len(keys) > 0 || waits != 2 {
		t.Errorf("after a failure of call %d: mode %d, keys %v, %d waits", failing, table.Known(), keys, waits)
	}
	return calls >= failing
}

func TestDisableWaitsForRowsThatAFailoverMayHaveLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x, _, publish := mirroring(t)
		publish()
		mark := stranded.MirrorMark{Holder: stranded.Holder{Epoch: x.Chain.Epoch, Shard: x.Chain.Shard, Term: 1}, Server: lostcommits.Server{Session: "earlier"}}
		store := func(change catalog.StateChange) {
			_, err := x.DB.UpdateState(t.Context(), change)
			x.Must(err)
		}
		store(mark.Put())
		var waited []mirror.Backlog
		_, err := mirror.Disable(t.Context(), x.DB, x.Classes, func(backlogs []mirror.Backlog) {
			waited = backlogs
			store(mark.Delete())
		})
		if err != nil || len(waited) != 1 || waited[0].Chain != x.Chain {
			t.Errorf("%v, after waiting for %+v", err, waited)
		}
	})
}

func TestDisableYieldsToEnable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x, table, publish := mirroring(t)
		_, err := mirror.Disable(t.Context(), x.DB, x.Classes, func([]mirror.Backlog) { x.Must(table.Enable(t.Context())) })
		if !errors.Is(err, mirror.ErrReenabled) || len(x.Keys(segment.KeyMirror)) != 1 {
			t.Errorf("%v, with the keys %v", err, x.Keys(segment.KeyMirror))
		}
		publish()
	})
}
