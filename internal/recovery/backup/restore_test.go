package backup_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestRestoreHasTheChosenMoment(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.write("a", "b")
		s.drain(&s.Node)
		s.write("a")
		first, rows := s.backUp(), maps.Clone(s.rows)
		s.remove("b")
		s.write("a")
		s.backUp()

		h := homeIn(emptyStore("new"))
		_, err := s.restore(h, backup.RestoreRequest{Choice: backup.Choice{At: first.Finished.Add(-1)}})
		s.wantErr(err, backup.ErrNoSnapshot)
		_, err = s.restore(h, backup.RestoreRequest{Choice: backup.Choice{AtText: "0001-01-01T00:00:00Z"}})
		s.wantErr(err, backup.ErrNoSnapshot)
		r := got(s.restore(h, backup.RestoreRequest{Choice: backup.Choice{At: first.Finished}}))
		if r.Snapshot.ID != first.ID || !r.Verified || r.Lossy() || len(r.Notes) > 0 {
			s.Fatalf("restored %+v: %+v", r, r.Report)
		}
		s.wantRows(h, rows)
		s.wantErr(check.Verify(s.Context(), s.Direct, h.classes), check.ErrNotMine)
		s.wantErr(check.Verify(s.Context(), h.catalog, s.Classes), check.ErrNotMine)

		s.drain(&node.Node{Direct: h.catalog, Catalog: journal.New(h.catalog, h.classes).Catalog(), Classes: h.classes})
		s.wantRows(h, rows)
		if left := append(s.keys(h.store(), segment.MirrorPrefix), s.keys(h.store(), rebuild.RestoreKey)...); len(left) > 0 {
			s.Errorf("the restore left %q", left)
		}
	})
}

func TestRestoreContinuesAfterEachWrite(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.createTopic()
		s.write("a", "b")
		s.backUp()
		for i := 2; ; i++ {
			store := emptyStore("new")
			failing, crashed := crashAtWrite(store, i/2, i%2 == 1)
			h := homeIn(failing)
			_, err := s.restore(h, backup.RestoreRequest{})
			h.classes = homeIn(store).classes
			if len(s.keys(store, segment.StampKey())) == 0 {
				_, err := rebuild.Run(s.Context(), h.rebuildOptions())
				s.wantErr(err, check.ErrNoDeployment)
			}
			if err != nil {
				s.Logf("write %d: %v", i/2, err)
				_, err = s.restore(h, backup.RestoreRequest{})
				s.wantErr(err, nil)
			}
			s.wantRows(h, s.rows)
			s.wantOffsetGap(h)
			if !crashed() {
				return
			}
		}
	})
}

func TestContinuedRestoreKeepsItsSnapshot(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.write("a")
		first, rows := s.backUp(), maps.Clone(s.rows)
		h := homeIn(emptyStore("new"))
		full, _ := crashAtWrite(h.store(), 5, false)
		_, err := s.restore(homeIn(full), backup.RestoreRequest{Choice: backup.Choice{At: time.Now(), AtText: "1s"}})
		s.wantErr(err, objstore.ErrNoSpace)
		s.write("a")
		s.backUp()

		same := backup.Choice{At: time.Now(), AtText: "1s"}
		for _, other := range []backup.RestoreRequest{{}, {Choice: same, KeepID: true}, {Choice: same, Filter: backup.Filter{Prefixes: []string{"a"}}}} {
			_, err = s.restore(h, other)
			s.wantErr(err, backup.ErrTargetInUse)
		}
		r := got(s.restore(h, backup.RestoreRequest{Choice: same}))
		// Two objects were copied before, and the deployment ID object never is.
		if !r.Resumed || r.CopiedObjects != len(first.Objects)-3 {
			s.Errorf("restored %+v of %d objects", r, len(first.Objects))
		}
		s.wantRows(h, rows)
	})
}

func TestRestoreOverwritesNothing(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.write("a")
		s.backUp()
		restored, source := homeIn(emptyStore("restored")), s.Classes["standard"].First()
		got(s.restore(restored, backup.RestoreRequest{}))
		for name, h := range map[string]*newHome{
			"the source":           homeIn(source),
			"a used replica":       homeIn(emptyStore("new"), source),
			"the backup":           homeIn(s.vault.Store),
			"a finished restore":   restored,
			"the source's catalog": {homeIn(emptyStore("new")).classes, s.Direct},
			"another catalog":      {homeIn(emptyStore("new")).classes, restored.catalog},
		} {
			keys, cat := s.keys(h.store(), ""), h.catalog
			_, err := s.restore(h, backup.RestoreRequest{})
			if !errors.Is(err, backup.ErrTargetInUse) || h.catalog != cat || !slices.Equal(keys, s.keys(h.store(), "")) {
				s.Errorf("a restore into %s returned %v, or changed it", name, err)
			}
		}

		h := homeIn(emptyStore("new"))
		useCatalogDuringCopy := func(backup.Moment, bool) { h.catalog = restored.catalog }
		_, err := s.restore(h, backup.RestoreRequest{Started: useCatalogDuringCopy})
		s.wantErr(err, backup.ErrTargetInUse)
	})
}

func TestRestoreWithTheSurvivingCatalog(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.createTopic()
		s.write("kept", "deleted")
		m, rows := s.backUp(), s.rows["kept"]
		s.remove("deleted")
		s.write("later")
		h, req := homeIn(emptyStore("new")), backup.RestoreRequest{KeepID: true}
		_, err := s.restore(h, req)
		s.wantErr(err, check.ErrNoDeployment)

		h.catalog = s.Direct
		ctx, stop := context.WithCancel(s.Context())
		var running sync.WaitGroup
		running.Go(func() { s.Log("the auditor stopped:", got(s.NewAuditor(node.AuditorConfig{})).Run(ctx)) })
		time.Sleep(time.Second)
		_, err = s.restore(h, req)
		stop()
		running.Wait()
		s.wantErr(err, rebuild.ErrLive)

		r := got(s.restore(h, req))
		s.wantRows(h, map[string][]string{"kept": rows})
		s.wantOffsetGap(h)
		if deleted, _ := s.read(h, "deleted"); len(deleted) > 0 || r.Deployment != m.Deployment || !r.Lossy() {
			s.Errorf("%d deleted rows returned: %+v", len(deleted), r.Report)
		}
		_, err = s.read(h, "later")
		s.wantErr(err, coldload.ErrLost)
	})
}

func TestRestoreAndViewOfSomeStreams(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		hashed := "in/" + strings.Repeat("é", 80)
		s.write("in/a", hashed, "out")
		s.drain(&s.Node)
		s.write("in/a")
		s.drain(&s.Node)
		m, filter := s.backUp(), backup.Filter{Prefixes: []string{"in/", "typo"}}
		delete(s.rows, "out")

		h := homeIn(emptyStore("new"))
		r := got(s.restore(h, backup.RestoreRequest{Filter: filter}))
		if !r.Verified || len(r.Notes) != 1 || !strings.Contains(r.Notes[0], "typo") {
			s.Errorf("report: %+v", r.Report)
		}
		s.wantRows(h, s.rows)
		_, err := s.read(h, "out")
		s.wantErr(err, coldload.ErrLost)

		before, view := s.keys(s.vault.Store, ""), got(s.vault.OpenView(m, filter))
		h = &newHome{classes: view.Classes}
		if report := got(view.Rebuild(s.Context(), h.rebuildOptions())); !report.Verified || !slices.Equal(before, s.keys(s.vault.Store, "")) {
			s.Errorf("the view is incomplete, or changed the backup: %+v", report)
		}
		s.wantRows(h, s.rows)
		s.wantErr(view.Close(), nil)
	})
}

func TestRestoreIntoAnotherNumberOfReplicas(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.write("a")
		primary := s.Classes["standard"].First()
		got(primary.Delete(s.Context(), s.keys(primary, segment.SegPrefix)))
		s.backUp()
		for n := 1; n <= 3; n++ {
			h := homeIn([]*objstore.Store{emptyStore("x"), emptyStore("y"), emptyStore("z")}[:n]...)
			if r := got(s.restore(h, backup.RestoreRequest{})); !r.Verified {
				s.Errorf("%d buckets: %+v", n, r.Report)
			}
			s.wantRows(h, s.rows)
		}
	}, emptyStore("replica"))
}

func (s *restoreSite) createTopic() {
	got(topic.RecordPrefix(s.Context(), s.Catalog, ""))
	got(s.Catalog.UpdateState(s.Context(), catalog.StateChange{Key: topic.TopicKeys + "orders", Value: []byte(`{"partitions":1}`)}))
	s.wantErr(journal.New(s.Direct, s.Classes).WriteCheckpoint(s.Context()), nil)
}

func (s *restoreSite) wantOffsetGap(h *newHome) {
	s.Helper()
	if gaps := got(topic.LossesOf(s.Context(), h.catalog, "topics/orders/0")); len(gaps) == 0 {
		s.Fatal("the original's later offsets would be reused")
	}
}

// A view has no record of a restore, so this is also an ordinary rebuild after the loss of mirrored rows.
func TestReservedOffsetsSurviveAnInterruptedRebuild(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.createTopic()
		m := s.backUp()
		for write, failed := 1, true; failed; write++ {
			view := got(s.vault.OpenView(m, backup.Filter{}))
			s.wantErr(backup.ReserveOffsets(s.Context(), view.Classes), nil)
			failing, _ := crashAtWrite(view.Classes["standard"].First(), write, false)
			h := homeIn(failing)
			intact := view.Classes
			view.Classes = h.classes
			_, err := view.Rebuild(s.Context(), h.rebuildOptions())
			view.Classes, failed = intact, err != nil
			if failed && strings.Contains(err.Error(), "deployment is down") {
				s.Errorf("a view reports an outage: %v", err)
			}
			got(view.Rebuild(s.Context(), h.rebuildOptions()))
			s.wantOffsetGap(h)
			s.wantErr(view.Close(), nil)
		}
	})
}

func TestRestoreDoesNotTrustTheListingOfItsTarget(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.createTopic()
		s.write("a", "b")
		s.backUp()
		omitsMarks := func(_, key string) bool {
			return strings.HasPrefix(key, rebuild.RestoreKey) || strings.HasPrefix(key, segment.MirrorPrefix)
		}
		h := homeIn(storeOn(faultstore.Omitting(emptyStore("new").Driver(), omitsMarks)))
		r := got(s.restore(h, backup.RestoreRequest{}))
		if r.Epoch < catalog.MinRestoredEpoch || len(r.OffsetGaps) != 1 {
			s.Errorf("the restore opened epoch %d, with the offset gaps %v", r.Epoch, r.OffsetGaps)
		}
	})
}
