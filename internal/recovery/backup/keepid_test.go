package backup_test

import (
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/segment"
)

func TestKeepIDKeepsLaterChangesAfterAnyInterruption(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.createTopic()
		s.write("a")
		change := func(c catalog.StateChange) {
			c.Expect = catalog.AnyVersion
			got(s.Catalog.UpdateState(s.Context(), c))
		}
		deleted := []string{topic.TopicKeys + "gone", topic.CommitKey("group", "gone"), "cursors/gone", catalog.PrefixRulesKey}
		for _, key := range deleted {
			change(catalog.StateChange{Key: key, Value: []byte("{}")})
		}
		s.wantErr(journal.New(s.Direct, s.Classes).WriteCheckpoint(s.Context()), nil)
		s.backUp()
		for _, key := range deleted {
			change(catalog.StateChange{Key: key, Delete: true})
		}
		const grown = `{"partitions":2}`
		change(catalog.StateChange{Key: topic.TopicKeys + "orders", Value: []byte(grown)})

		for write, interrupted := 1, true; interrupted; write++ {
			store := emptyStore("new")
			failing, crashed := crashAtWrite(store, write, false)
			h := &newHome{homeIn(failing).classes, s.Direct}
			if _, err := s.restore(h, backup.RestoreRequest{KeepID: true}); err != nil {
				h.classes = homeIn(store).classes
				got(s.restore(h, backup.RestoreRequest{KeepID: true}))
			}
			for _, key := range deleted {
				if len(got(catalog.AllState(s.Context(), h.catalog, key))) > 0 {
					s.Errorf("write %d: %s has returned", write, key)
				}
			}
			if orders := got(h.catalog.GetState(s.Context(), topic.TopicKeys+"orders")); string(orders.Value) != grown {
				s.Errorf("write %d: the topic is %s", write, orders.Value)
			}
			interrupted = crashed()
		}
	})
}

// moveTo continues on a restored or rebuilt deployment, with a new backup.
func (s *restoreSite) moveTo(h *newHome) {
	s.Classes, s.Direct, s.Catalog = h.classes, h.catalog, journal.New(h.catalog, h.classes).Catalog()
	s.vault, s.disk = &backup.Destination{Store: emptyStore("second vault")}, powercut.New()
	s.runner = got(backup.NewRunner(backup.RunOptions{Source: s.Classes, To: s.vault.Store, Now: time.Now, NewID: uuid.New, Wait: wakeup.Sleep, Concurrency: 1}))
}

// loseFirstObject deletes the object with a stream's first row from the source, and returns its key.
func (s *restoreSite) loseFirstObject(stream string) string {
	for _, ref := range got(s.Direct.ChainRefs(s.Context(), segment.Chain{Epoch: 1}, 1, 100)) {
		if ref.Stream == stream {
			got(s.Classes["standard"].First().Delete(s.Context(), []string{ref.Key}))
			return ref.Key
		}
	}
	s.Fatalf("stream %s has no object", stream)
	return ""
}

func TestOnlyNewLossesStopAPrune(t *testing.T) {
	for name, lose := range map[string]func(*restoreSite){
		"restore": func(s *restoreSite) {
			s.backUp()
			s.write("a", "later")
			h := &newHome{homeIn(emptyStore("new")).classes, s.Direct}
			got(s.restore(h, backup.RestoreRequest{KeepID: true}))
			s.moveTo(h)
		},
		"rebuild without a catalog": func(s *restoreSite) {
			s.write("b")
			s.write("c")
			s.write("a")
			s.loseFirstObject("b")
			s.loseFirstObject("c")
			h := &newHome{classes: s.Classes}
			got(rebuild.Run(s.Context(), h.rebuildOptions()))
			s.moveTo(h)
		},
		"accept-loss": func(s *restoreSite) {
			s.write("b")
			s.write("a")
			got(s.Catalog.AcceptLoss(s.Context(), s.loseFirstObject("b"), "b"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			onRestoreSite(t, func(s *restoreSite) {
				s.write("a")
				lose(s)
				for range 2 { // before and after compaction
					if v := got(s.vault.Verify(s.Context(), s.backUp(), backup.VerifyOptions{})); !v.OK() || len(v.Accepted) == 0 {
						s.Fatalf("report: %+v", v.Report)
					}
					got(s.vault.Prune(s.Context(), keepFor(backup.MinKeep)))
					s.drain(&s.Node)
				}
				s.loseFirstObject("a")
				s.backUp()
				_, err := s.vault.Prune(s.Context(), keepFor(backup.MinKeep))
				s.wantErr(err, backup.ErrUnverified)
			})
		})
	}
}
