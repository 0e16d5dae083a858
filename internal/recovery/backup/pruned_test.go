package backup_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/objstore"
)

// thinnedSnapshots returns a full snapshot that the next prune keeps only as a base, and one that it deletes.
func (s *restoreSite) thinnedSnapshots() []*backup.Manifest {
	s.write("a", "b")
	thinned := []*backup.Manifest{s.backUp(), s.backUp()}
	s.backUp() // the last of its hour
	s.drain(&s.Node)
	time.Sleep(5 * time.Hour)
	s.backUp() // the last before the period
	time.Sleep(backup.MinKeep)
	later := *s.backUp()
	got(s.vault.Store.Delete(s.Context(), []string{later.Entry().Key()}))
	s.wantErr(s.vault.Save(s.Context(), &later, thinned[0]), nil)
	time.Sleep(backup.MaxRound)
	return thinned
}

// pruneDuring calls read with a read-only backup, which is pruned before the first request, then before
// the fourth, and so on. It alternates between the two thinned snapshots. Some read must return ErrPruned.
func pruneDuring(t *testing.T, read func(*restoreSite, backup.Choice) error) {
	if testing.Short() {
		t.Skip("builds many backups")
	}
	refused := 0
	for n, reached := int64(1), true; reached; n += 3 {
		onRestoreSite(t, func(s *restoreSite) {
			m := s.thinnedSnapshots()[n%2]
			var requests atomic.Int64
			s.pruneBefore(func(faultstore.Call) bool { return requests.Add(1) == n })
			err := read(s, backup.Choice{ID: m.ID})
			reached = requests.Load() >= n
			if err != nil && !errors.Is(err, backup.ErrNoSnapshot) {
				s.wantPruned(err)
				refused++
			}
		})
	}
	if refused == 0 {
		t.Error("no read noticed the prune")
	}
}

// pruneBefore makes the backup read-only, and prunes it before each matching request.
func (s *restoreSite) pruneBefore(matches func(faultstore.Call) bool) {
	writable := s.vault
	s.vault = &backup.Destination{Store: storeOn(faultstore.Wrap(writable.Store.Driver(), func(c faultstore.Call) (f faultstore.Fault) {
		if c.Op == objstore.OpPut || c.Op == objstore.OpDelete {
			s.Errorf("a reader changes the backup: %v", c)
		}
		if matches(c) {
			f.Before = func() { got(writable.Prune(s.Context(), keepFor(backup.MinKeep))) }
		}
		return f
	}))}
}

func firstGetUnder(prefix string) func(faultstore.Call) bool {
	var seen atomic.Bool
	return func(c faultstore.Call) bool {
		return c.Op == objstore.OpGet && strings.HasPrefix(c.Key, prefix) && !seen.Swap(true)
	}
}

func (s *restoreSite) wantPruned(err error) {
	s.Helper()
	s.wantErr(err, backup.ErrPruned)
	if errors.Is(err, backup.ErrDamaged) || strings.Contains(err.Error(), "same command") {
		s.Errorf("misleading error: %v", err)
	}
}

func TestPruneDuringRestore(t *testing.T) {
	for _, skipDamaged := range []bool{false, true} {
		pruneDuring(t, func(s *restoreSite, c backup.Choice) error {
			h := homeIn(emptyStore("new"))
			r, err := s.restore(h, backup.RestoreRequest{Choice: c, SkipDamaged: skipDamaged})
			if err != nil {
				return err
			}
			if r.Lossy() {
				s.Errorf("restored %+v", r)
			}
			s.wantRows(h, s.rows)
			return nil
		})
	}
}

func TestPruneDuringVerify(t *testing.T) {
	pruneDuring(t, func(s *restoreSite, c backup.Choice) error {
		m, err := s.vault.Choose(s.Context(), c)
		if err != nil {
			return err
		}
		v, err := s.vault.Verify(s.Context(), m, backup.VerifyOptions{Work: backup.Work{Concurrency: 1}, Deep: true})
		if err == nil && !v.OK() {
			s.Errorf("reported %+v", v.Report)
		}
		return err
	})
}

func TestPruneDuringListOrChoose(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.thinnedSnapshots()
		s.pruneBefore(firstGetUnder(s.keys(s.vault.Store, backup.SnapshotsPrefix)[1]))
		if listed := got(s.vault.List(s.Context())); len(listed) != 2 || listed[0].Error != "" {
			s.Errorf("listed %+v", listed)
		}
	})
	onRestoreSite(t, func(s *restoreSite) {
		m := s.thinnedSnapshots()[1]
		s.pruneBefore(firstGetUnder(backup.SnapshotsPrefix))
		_, err := s.vault.Choose(s.Context(), backup.Choice{At: m.Finished})
		s.wantPruned(err)
	})
}

func TestAdviceAfterAPrunedRestoreWorks(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		old, h := backup.Choice{ID: s.thinnedSnapshots()[1].ID}, homeIn(emptyStore("half-copied"))
		s.pruneBefore(firstGetUnder(backup.DataPrefix + "seg/"))
		for _, req := range []backup.RestoreRequest{{Choice: old, SkipDamaged: true}, {Choice: old}, {}} {
			_, err := s.restore(h, req)
			s.wantPruned(err)
			if !strings.Contains(err.Error(), "under half-copied") || h.catalog != nil {
				s.Errorf("got %v, and the catalog %v", err, h.catalog)
			}
		}
		got(h.store().Delete(s.Context(), s.keys(h.store(), "")))
		got(s.restore(h, backup.RestoreRequest{}))
		s.wantRows(h, s.rows)
	})
}

func TestEmptiedBackupIsNotReportedAsPruned(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		m := s.backUp()
		got(s.vault.Store.Delete(s.Context(), s.keys(s.vault.Store, "")))
		if v := got(s.vault.Verify(s.Context(), m, backup.VerifyOptions{})); len(v.Damaged) == 0 {
			s.Errorf("reported %+v", v.Report)
		}
	})
}

func TestPruneAdvicePredictsThinning(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		thinned := len(s.thinnedSnapshots())
		for i, e := range got(s.vault.Entries(s.Context())) {
			advice := s.vault.PruneAdvice(s.Context(), e.ID)
			if strings.Contains(advice, "next prune") != (i < thinned) || !strings.Contains(advice, "backup.suspendPrune") {
				s.Errorf("snapshot %d: %s", i, advice)
			}
		}
	})
}
