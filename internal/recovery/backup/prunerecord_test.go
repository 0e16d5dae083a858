package backup_test

import (
	"context"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/recovery/backup"
)

func (s *restoreSite) wantLastPrune(want time.Time) {
	s.Helper()
	time.Sleep(time.Minute)
	ctx, stop := context.WithCancel(s.Context())
	defer stop()
	s.wantErr(s.runner.Every(ctx, time.Minute, func(*backup.Manifest) { stop() }), nil)
	if last := s.runner.Stats().LastPrune; last.Sub(want).Abs() > time.Second {
		s.Errorf("the last prune was at %v, want %v", last, want)
	}
}

func TestOnlyAFinishedPruneIsRecorded(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		oldest := s.thinnedSnapshots()[0].Began
		dry := keepFor(backup.MinKeep)
		dry.DryRun = true
		got(s.vault.Prune(s.Context(), dry))
		s.wantLastPrune(oldest)

		failing, _ := crashAtWrite(s.vault.Store, 3, false)
		if _, err := (&backup.Destination{Store: failing}).Prune(s.Context(), keepFor(backup.MinKeep)); err == nil {
			s.Fatal("the prune did not fail")
		}
		s.wantLastPrune(oldest)

		for range 2 {
			got(s.vault.Prune(s.Context(), keepFor(backup.MinKeep)))
			s.wantLastPrune(time.Now())
		}
	})
}
