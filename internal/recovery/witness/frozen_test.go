package witness_test

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
)

// standby returns a copy of the catalog that changes only when it is restored, and a reader of it.
func (s *site) standby() (*memory.Catalog, catalog.Catalog) {
	replica := memory.New(memory.Options{})
	replica.Restore(s.cat.Snapshot())
	g := witness.NewGuard(replica, s.classes, slog.New(slog.DiscardHandler))
	g.Lag = 3 * time.Second
	return replica, g.Catalog()
}

func TestReaderNoticesAPausedStandby(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	for _, slots := range []int{1, 3} {
		for _, poll := range []time.Duration{time.Second, time.Hour} {
			deployment(t, 64, func(t *testing.T, s *site) {
				ctx, w := t.Context(), s.open(s.machine())
				defer func() { s.must(w.Close(ctx)) }()
				s.must(s.append(w, localtier.AckShared))
				replica, reader := s.standby()
				_, err := reader.Streams(ctx, "", 0)
				s.must(err)
				for range slots {
					s.must(s.append(w, localtier.AckShared))
				}
				for end := time.Now().Add(50 * time.Second); err == nil && time.Now().Before(end); {
					time.Sleep(poll)
					_, err = reader.Stream(ctx, "s")
				}
				if !errors.Is(err, catalog.ErrRolledBack) {
					t.Errorf("%d slots behind, reading every %v: %v", slots, poll, err)
				}
				replica.Restore(s.cat.Snapshot())
				if got, err := reader.Stream(ctx, "s"); err != nil || int(got.Last.Seq) != 1+slots {
					t.Errorf("after catching up: %+v, %v", got, err)
				}
			})
		}
	}
}

func TestCostOfFollowingIdleStreams(t *testing.T) {
	t.Parallel()
	const span = 4 * time.Minute
	for streams, limit := range map[int]float64{1: 0.05, 100: 0.55} {
		deployment(t, 64, func(t *testing.T, s *site) {
			_, reader := s.standby()
			follow := func() {
				for range span / time.Second {
					for i := range streams {
						if _, err := reader.Stream(t.Context(), fmt.Sprint(i)); !errors.Is(err, catalog.ErrNotFound) {
							t.Fatal(err)
						}
					}
					time.Sleep(time.Second)
				}
			}
			follow()
			before := s.gets.Load()
			follow()
			dollars := float64(s.gets.Load()-before) * 0.0004 / 1000 * float64(30*24*time.Hour/span)
			if t.Logf("%d streams: $%.2f per month", streams, dollars); dollars > limit {
				t.Errorf("want at most $%.2f", limit)
			}
		})
	}
}
