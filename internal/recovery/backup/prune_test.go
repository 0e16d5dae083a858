package backup_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/segment"
)

func keepFor(keep time.Duration) backup.PruneOptions {
	return backup.PruneOptions{Work: backup.Work{Concurrency: 1}, Keep: keep, Now: time.Now}
}

// verifyAll checks every listed snapshot and counts them.
func (s *restoreSite) verifyAll() int {
	s.Helper()
	listed := got(s.vault.List(s.Context()))
	for _, l := range listed {
		m := got(s.vault.Choose(s.Context(), backup.Choice{ID: l.ID}))
		if v := got(s.vault.Verify(s.Context(), m, backup.VerifyOptions{})); !v.OK() {
			s.Fatalf("snapshot %s: %+v", l.ID, v.Report)
		}
	}
	return len(listed)
}

// outliveDeletedStream takes two snapshots with a stream, and hours later two without. It returns the prefix of its copies.
func (s *restoreSite) outliveDeletedStream() string {
	s.write("a", "secret")
	s.drain(&s.Node)
	s.backUp()
	s.backUp()
	s.remove("secret")
	s.drain(&s.Node)
	time.Sleep(5 * time.Hour)
	s.backUp()
	time.Sleep(backup.MinKeep + time.Minute)
	s.backUp()
	return backup.DataPrefix + segment.StreamPrefix("secret")
}

func TestPruneThinsByAgeBeforeTheNewest(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.write("a")
		for range 24 { // from 00:00 to 07:40
			s.backUp()
			time.Sleep(20*time.Minute - time.Second)
		}
		time.Sleep(365 * 24 * time.Hour)
		dry := keepFor(5 * time.Hour)
		dry.DryRun = true
		planned := got(s.vault.Prune(s.Context(), dry))
		pruned := got(s.vault.Prune(s.Context(), keepFor(5*time.Hour)))
		again := got(s.vault.Prune(s.Context(), keepFor(100*time.Hour)))
		// Seven from 05:40 on, and those of 02:40, 03:40 and 04:40. The first of these finished as the period began.
		if planned.DeletedSnapshots != 14 || pruned.DeletedSnapshots != 14 || again.KeptSnapshots != 10 || s.verifyAll() != 10 {
			s.Errorf("planned %+v, pruned %+v, and then %+v", planned, pruned, again)
		}
	})
}

func TestPruneKeepsTheWholePeriodRestorable(t *testing.T) {
	const day = 24 * time.Hour
	onRestoreSite(t, func(s *restoreSite) {
		s.write("a")
		var weekly []*backup.Manifest
		for range 7 {
			time.Sleep(7 * day)
			weekly = append(weekly, s.backUp())
		}
		_, err := s.vault.Prune(s.Context(), keepFor(3*time.Minute))
		if err == nil || !strings.Contains(err.Error(), "--keep") || s.verifyAll() != 7 {
			s.Errorf("a period of three minutes: %v", err)
		}
		pruned := got(s.vault.Prune(s.Context(), keepFor(30*day)))
		chosen, err := s.vault.Choose(s.Context(), backup.Choice{At: time.Now().Add(-30 * day)})
		s.wantErr(err, nil)
		if chosen.ID != weekly[1].ID || pruned.DeletedSnapshots != 1 {
			s.Errorf("chose %s after %+v", chosen.ID, pruned)
		}
	})
}

func TestPruneKeepsASnapshotThatHadFinishedBeforeThePeriod(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.write("a")
		finished := s.backUp()
		time.Sleep(10 * time.Minute)
		slow := *finished
		slow.ID, slow.Began, slow.Finished = backup.NewID(time.Now(), uuid.New()), time.Now(), time.Now().Add(20*time.Minute)
		s.wantErr(s.vault.Save(s.Context(), &slow, nil), nil)
		time.Sleep(backup.MinKeep + 10*time.Minute)
		s.backUp()
		got(s.vault.Prune(s.Context(), keepFor(backup.MinKeep)))
		chosen, err := s.vault.Choose(s.Context(), backup.Choice{At: time.Now().Add(-backup.MinKeep)})
		s.wantErr(err, nil)
		if chosen.ID != finished.ID {
			s.Errorf("chose %s, want %s", chosen.ID, finished.ID)
		}
	})
}

func TestPruneRemovesDeletedRowsDespiteCrashes(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		secret := s.outliveDeletedStream()
		crashes := 0
		for ; crashes < 10; crashes++ {
			failing, _ := crashAtWrite(s.vault.Store, 1, true)
			_, err := (&backup.Destination{Store: failing}).Prune(s.Context(), keepFor(backup.MinKeep))
			if err == nil {
				break
			}
			s.verifyAll()
		}
		if left := s.keys(s.vault.Store, secret); len(left) > 0 || crashes != 3 || s.verifyAll() != 2 {
			s.Errorf("after %d crashes, the backup has %q", crashes, s.keys(s.vault.Store, ""))
		}

		time.Sleep(48 * time.Hour)
		s.backUp()
		if pruned := got(s.vault.Prune(s.Context(), keepFor(backup.MinKeep))); pruned.KeptSnapshots != 2 {
			s.Errorf("the period begins with the previous snapshot: %+v", pruned)
		}
		time.Sleep(backup.MinKeep)
		s.backUp()
		got(s.vault.Prune(s.Context(), keepFor(backup.MinKeep)))
		left := append(s.keys(s.vault.Store, backup.SnapshotsPrefix), s.keys(s.vault.Store, "expired/")...)
		if !slices.Equal(left[2:], []string{"expired/last-prune"}) || s.verifyAll() != 2 {
			s.Errorf("the backup has %q", left)
		}
	})
}

func TestPruneKeepsWhatItCannotCheck(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		put := func(key string) { got(s.vault.Store.PutOnce(s.Context(), key, []byte("x"), nil)) }
		s.backUp()
		put("data/notes.txt")
		secret := s.outliveDeletedStream()
		put(backup.DataKey(snapshot.Object{Key: segment.TopologyKey(9)})) // by a running round
		forced := keepFor(backup.MinKeep)
		forced.Force = true
		refuses := func(o backup.PruneOptions, want error) {
			s.Helper()
			before := s.keys(s.vault.Store, "")
			_, err := s.vault.Prune(s.Context(), o)
			s.wantErr(err, want)
			if !slices.Equal(before, s.keys(s.vault.Store, "")) {
				s.Fatal("a refused prune changed the backup")
			}
		}

		repair := s.damage(s.keys(s.vault.Store, backup.SnapshotsPrefix)[3], dropHalf)
		refuses(forced, backup.ErrDamaged)
		repair()
		put("snapshots/of-a-newer-release")
		refuses(forced, segment.ErrUnknownKey)
		s.damage("snapshots/of-a-newer-release", dropAll)
		s.damage(s.keys(s.vault.Store, backup.DataPrefix+segment.StreamPrefix("a"))[0], dropAll)
		refuses(keepFor(backup.MinKeep), backup.ErrUnverified)

		pruned := got(s.vault.Prune(s.Context(), forced))
		if pruned.RecentObjects != 1 || pruned.UnknownObjects != 1 || len(s.keys(s.vault.Store, secret)) > 0 {
			s.Errorf("pruned %+v", pruned)
		}
	})
}

func TestPruneDistrustsAFastClock(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.write("a")
		m, o := *s.backUp(), keepFor(backup.MinKeep)
		m.Began = m.Began.AddDate(1, 0, 0)
		m.Finished, m.ID = m.Began, backup.NewID(m.Began, uuid.New())
		s.wantErr(s.vault.Save(s.Context(), &m, nil), nil)
		o.Now = func() time.Time { return m.Began.Add(24 * time.Hour) }
		if pruned := got(s.vault.Prune(s.Context(), o)); pruned.DeletedSnapshots > 0 {
			s.Errorf("pruned %+v", pruned)
		}

		for range 3 {
			time.Sleep(5 * time.Hour)
			later := s.backUp()
			if chosen := got(s.vault.Choose(s.Context(), backup.Choice{At: later.Finished})); chosen.ID != later.ID {
				s.Errorf("chose %s, want %s", chosen.ID, later.ID)
			}
		}
		if pruned := got(s.vault.Prune(s.Context(), o)); pruned.KeptSnapshots != 2 {
			s.Errorf("with IDs from the future, pruned %+v", pruned)
		}
	})
}
