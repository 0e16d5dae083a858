package auditor

import (
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

// Jobs run side by side. One that was allowed to delete must not hide what another finds just afterwards.
func TestEarlierVerdictDoesNotHideAHold(t *testing.T) {
	start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	var databaseTime time.Time
	for name, c := range map[string]struct {
		find    func(*Auditor) error
		wantErr error
		want    string
	}{
		"database clock": {func(a *Auditor) error {
			databaseTime = start.Add(time.Hour)
			return a.guard.still(t.Context())
		}, errHeld, HoldClock},
		"store clock": {func(a *Auditor) error {
			return a.guard.observeStore(t.Context(), start.Add(time.Hour), start, start)
		}, nil, HoldClock},
		"emptied bucket": {func(a *Auditor) error {
			a.guard.stamps = stampState{}
			_, err := a.mayDelete(t.Context(), catalog.DutyOrphan)
			return err
		}, ErrNotOurs, HoldNotOurs},
	} {
		t.Run(name, func(t *testing.T) {
			databaseTime = start
			a := auditorOfEmptyBucket(t, start, func() time.Time { return databaseTime })
			a.guard.stamps = stampState{at: start} // the bucket was ours at the last check

			// The guard has its own copy of the clock, so this runs just after its verdict.
			clock := a.Clock
			a.Clock = func() time.Time {
				a.Clock = clock
				if err := c.find(a); !errors.Is(err, c.wantErr) {
					t.Errorf("the second job got %v, want %v", err, c.wantErr)
				}
				return start
			}
			if allowed, err := a.mayDelete(t.Context(), catalog.DutyTrimCheck); !allowed {
				t.Fatalf("the first job was refused: %v", err)
			}
			a.Clock = clock
			if sum := a.Summary(); sum.Held == "" || !slices.Equal(sum.Holds, []string{c.want}) {
				t.Errorf("held %q, holds %v, want %s", sum.Held, sum.Holds, c.want)
			}
		})
	}
}

func auditorOfEmptyBucket(t *testing.T, now time.Time, databaseClock func() time.Time) *Auditor {
	t.Helper()
	cat := memory.New(memory.Options{Clock: databaseClock})
	if _, err := cat.Init(t.Context(), segment.UUID{1}); err != nil {
		t.Fatal(err)
	}
	store, err := objstore.New(memstore.New(memstore.Options{}), objstore.Config{})
	if err != nil {
		t.Fatal(err)
	}
	a, err := New(Deps{
		ID: "a", Catalog: cat, Classes: objstore.Classes{"default": {store}}, Settler: &settle.Settler{},
		Logger: slog.New(slog.DiscardHandler), Clock: func() time.Time { return now },
	}, Config{})
	if err != nil {
		t.Fatal(err)
	}
	return a
}
