package witness_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/recovery/witness"
)

// guardedRead returns a read through a new guard, which calls onScan during each of its checks.
func guardedRead(t *testing.T, c *limittest.Case, onScan func()) func() error {
	s := newSite(t)
	s.guard(1)
	watched := verbs.Around(c.Catalog(s.cat), func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		if v.Name == "Chains" {
			onScan()
		}
		return do(ctx)
	})
	cat := witness.NewGuard(watched, s.classes, slog.New(slog.DiscardHandler)).Catalog()
	return func() error {
		_, err := cat.Streams(t.Context(), "", 1)
		return err
	}
}

func TestTimeLimitOfACheckOfTheCatalog(t *testing.T) {
	limittest.Limit{Usual: 5 * time.Second, Trips: 16}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		return guardedRead(t, c, c.Stall)() == nil
	})
}

func TestTimeLimitOfTrustInACheck(t *testing.T) {
	limittest.Limit{Usual: 500 * time.Millisecond, Trips: 16}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		scans := 0
		read := guardedRead(t, c, func() { scans++ })
		for range 2 {
			if err := read(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(c.Takes)
		}
		return scans == 1
	})
}

func TestTimeLimitOfASegmentsRegistration(t *testing.T) {
	limittest.Limit{Usual: 5 * time.Second, Trips: 16, Margin: time.Second}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		x := audittest.New(t, memstore.Options{})
		db := x.DB.(*memory.Catalog)
		x.Slot(audittest.Write{Stream: "s", Rows: 1})
		unregistered := db.Snapshot()
		x.Slot(audittest.Write{Stream: "s", Rows: 1})
		registered := db.Snapshot()
		db.Restore(unregistered)
		time.AfterFunc(c.Takes, func() { db.Restore(registered) })
		defer time.Sleep(c.Takes)
		cat := witness.NewGuard(c.Catalog(db), x.Classes, slog.New(slog.DiscardHandler)).Catalog()
		plan, err := cat.Plan(x.Ctx(), catalog.PlanRequest{Stream: "s"})
		if err == nil && len(plan.Refs) != 2 {
			t.Errorf("an incomplete plan with %d refs", len(plan.Refs))
		}
		return err == nil
	})
}
