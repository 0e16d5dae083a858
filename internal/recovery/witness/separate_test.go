package witness_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// behindBy returns the guard of a separate catalog that lacks the last slots of stream "s", whose owner has a lease.
func (s *site) behindBy(slots int) *witness.Guard {
	w := s.open(s.machine())
	s.must(s.append(w, localtier.AckShared))
	behind := memory.New(memory.Options{})
	behind.Restore(s.cat.Snapshot())
	for range slots {
		s.must(s.append(w, localtier.AckShared))
	}
	s.must(w.Close(s.t.Context()))
	return witness.NewGuard(memory.Separate(behind), s.classes, slog.New(slog.DiscardHandler))
}

func TestUnregisteredSlotsOfASeparateCatalogAreNoRollback(t *testing.T) {
	deployment(t, 2, func(t *testing.T, s *site) {
		g := s.behindBy(5)
		_, err := g.Catalog().Stream(t.Context(), "s")
		if !errors.Is(err, catalog.ErrUnavailable) || errors.Is(err, catalog.ErrRolledBack) || g.Err() != nil {
			t.Errorf("got %v and the verdict %v, want only a retriable error", err, g.Err())
		}
		other := segment.Chain{Epoch: 1, Shard: 1 - segment.ShardOf("s", 2)}
		if _, err := g.Catalog().Chain(witness.Reading(t.Context(), other), other); err != nil {
			t.Errorf("the other shard: %v", err)
		}
		time.Sleep(time.Hour)
		if _, err := g.Catalog().Stream(t.Context(), "s"); !errors.Is(err, catalog.ErrRolledBack) || witness.IsStale(err) {
			t.Errorf("got %v after the lease, want an error that clients report", err)
		}
	})
}

func TestAPausedStandbyOfASeparateCatalogIsReported(t *testing.T) {
	deployment(t, 1, func(t *testing.T, s *site) {
		g := s.behindBy(2)
		g.Lag, g.Standby = 3*time.Second, func(context.Context) bool { return true }
		if _, err := g.Catalog().Stream(t.Context(), "s"); err == nil || !errors.Is(g.Err(), catalog.ErrUnavailable) {
			t.Errorf("got %v and the verdict %v", err, g.Err())
		}
	})
}
