package sim

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// playBackup varies the page size by the seed. Listings are unordered in seeds 1 and 5.
func playBackup(t *testing.T, seed uint64, tune func(*Config)) {
	t.Helper()
	cfg := Default(seed)
	tune(&cfg)
	synctest.Test(t, func(t *testing.T) {
		r := Run(cfg)
		if err := r.Err(); err != nil {
			t.Fatal(err)
		}
		if r.Coverage["restored a snapshot"]+r.Coverage["indexed a stream"] == 0 {
			t.Error("no snapshot was compared with the ledger")
		}
	})
}

func TestWorkBeforeEachStepOfARound(t *testing.T) {
	effort.Sweep(t)
	for _, c := range []struct {
		name    string
		tune    func(roundStep, func(*backupScript)) func(*Config)
		actions func(*backupScript)
	}{
		{"trim", interrupted, trimDuringRound},
		{"takeover and late slot", interrupted, takeoverDuringRound},
		{"reshard", interrupted, reshardDuringRound},
		{"rebuild", interrupted, rebuildDuringRound},
		{"compaction", interrupted, compactionDuringRounds},
		{"stall", interrupted, stalledRound},
		{"shortened grace", interrupted, graceShortenedDuringRound},
		{"expiry", interrupted, expiryDuringRounds},
		{"forgotten stream", interrupted, purgeDuringRounds},
		{"recreated topic", interruptedWithTopics, recreationDuringRound},
		{"topic churn", interruptedWithTopics, recreationsThroughoutRound},
		{"cleaning", interruptedWithTopics, cleaningDuringRound},
		{"removed tombstone", interruptedWithTopics, tombstoneRemovedDuringRounds},
		{"forgotten abort", interruptedWithTopics, abortForgottenDuringRound},
		{"commit", interruptedWithTopics, commitDuringRound},
	} {
		for i, step := range []roundStep{stepData, stepSlots, stepHeads, stepRecords, stepSlotsAgain, stepUnchanged, stepDataAgain} {
			t.Run(c.name+"/"+string(step), func(t *testing.T) { playBackup(t, uint64(i+1), c.tune(step, c.actions)) })
		}
	}
}

func takeoverDuringRound(s *backupScript) {
	owner := s.publish(s.spawn("w1"))
	deliver := s.dieBefore(owner, "store put seg/", func() error { return s.append(owner, localtier.AckShared) })
	s.crash(owner)
	s.snapshotDuring(func() { s.crash(s.publish(s.spawn("w2"))) })
	s.must(s.audit(s.spawn("a1")))
	s.snapshotDuring(deliver)
	s.snapshot()
}

func reshardDuringRound(s *backupScript) {
	owner := s.publish(s.spawn("w1"))
	s.snapshotDuring(func() {
		s.must(s.append(owner, localtier.AckShared))
		s.crash(owner)
		operator := s.spawn("op1")
		s.must(operator.reshard(operator.ctx, 2, true))
		s.publish(s.spawn("w2"))
	})
}

func rebuildDuringRound(s *backupScript) {
	s.publishSlots()
	s.snapshotDuring(func() {
		s.dropAndRebuild()
		s.publish(s.spawn("w2"))
	})
	s.snapshot()
}

func graceShortenedDuringRound(s *backupScript) {
	s.publishSlots()
	s.snapshot()
	s.snapshotDuring(func() {
		operator := s.spawn("op1")
		s.cfg.ReadGrace = 20 * time.Second
		_, err := operator.catalog.SetReadGrace(operator.ctx, s.cfg.ReadGrace)
		s.must(err)
		s.auditBriefly()
		s.auditBriefly()
	})
	s.auditInRounds("deleted a slot", s.firstSlotDeleted)
}

func purgeDuringRounds(s *backupScript) {
	s.publishSlots()
	s.auditBriefly()
	s.remove()
	s.auditInRounds("forgot the stream", func() bool { return len(s.check.lives[scriptStream]) > 0 })
	s.snapshotDuring(func() { s.publish(s.spawn("w1")) })
}

// recreationsThroughoutRound must not starve the round.
func recreationsThroughoutRound(s *backupScript) {
	s.asClient(func(c *topicClient) {
		s.produce(c)
		left := 40
		s.runner = s.newRunner(s.spawn("b2"), func(request *call) {
			beginsListing := request.op == objstore.OpList && strings.HasSuffix(request.key, " after ")
			if beginsListing && inRoundStep(s.step) && left > 0 {
				left--
				s.recreateTopic(c)
			}
		})
		s.snapshot()
		s.expect(left > 0, ruleBackupRuns, "the round ended only when the topic stopped changing")
	})
}

func tombstoneRemovedDuringRounds(s *backupScript) {
	s.asClient(s.produce)
	s.auditBriefly()
	s.asClient(func(c *topicClient) {
		s.cfg.clean.tombstones = 100
		s.produce(c)
		s.cfg.clean.tombstones, s.cfg.clean.fixedKeys = 0, false // a partition keeps its last record
		s.produce(c)
	})
	s.auditInRounds("removed the tombstone", func() bool {
		return !slices.ContainsFunc(s.check.topics.entries[streamOf(partitions[0])], func(e *entry) bool { return e.tombstone && !e.cleaned })
	})
}

// The request at which the process dies arrives after the next process has finished.
func TestBackupCrashesAtEachRequest(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a script for each request of a round")
	}
	for at, crashed := 1, true; crashed && !t.Failed(); at++ {
		playBackup(t, 1, interrupted(stepData, func(s *backupScript) {
			s.publishSlots()
			p, requests := s.spawn("b2"), 0
			var last *call
			_, err := s.newRunner(p, func(c *call) {
				requests++
				if requests == at {
					last = c
					s.kill(p, "a script")
				}
			}).Round(p.ctx)
			crashed = last != nil
			s.expect(crashed == (err != nil), ruleBackupRuns, "with a crash at request %d of %d, the round returned %v", at, requests, err)
			s.publish(s.spawn("w2"))
			s.snapshot()
			if crashed {
				s.perform(last, fate{})
			}
		}))
	}
}

// One process is about to write each manifest when the other takes a snapshot, and a prune runs.
func TestTwoBackupsWithAPrune(t *testing.T) {
	if testing.Short() {
		t.Skip("takes 16 snapshots")
	}
	playBackup(t, 1, interrupted(stepData, func(s *backupScript) {
		p, deleted := s.spawn("b2"), 0
		slow := s.newRunner(p, func(c *call) {
			if c.op == objstore.OpPut && strings.HasPrefix(c.object, backup.SnapshotsPrefix) {
				s.auditBriefly()
				time.Sleep(40 * time.Minute)
				s.auditBriefly()
				s.snapshot()
				deleted += s.prune()
			}
		})
		for range 8 {
			s.crash(s.publish(s.spawn("w1")))
			_, err := slow.Round(p.ctx)
			s.must(err)
			s.restoreSnapshots()
		}
		s.expect(deleted > 0, ruleScript, "no prune deleted an object")
	}))
}

// prune keeps as little as it may, and returns the number of deleted objects.
func (s *backupScript) prune() int {
	vault, err := s.openVault(context.Background())
	var pruned *backup.Pruned
	if err == nil {
		pruned, err = vault.Prune(context.Background(), backup.PruneOptions{Work: backup.Work{Concurrency: 1}, Keep: backup.MinKeep, Now: time.Now})
	}
	if err != nil {
		s.must(err)
		return 0
	}
	s.check.backups.prunedBefore = pruned.Oldest.Truncate(time.Millisecond)
	return pruned.DeletedObjects
}

func TestDestroyedSourceLeavesTheBackupIntact(t *testing.T) {
	if testing.Short() {
		t.Skip("runs 16 scripts")
	}
	for name, replacement := range map[string][]byte{"emptied": nil, "overwritten": []byte("encrypted")} {
		for _, step := range []roundStep{stepIdentity, stepData, stepSlots, stepHeads, stepRecords, stepSlotsAgain, stepUnchanged, stepDataAgain} {
			t.Run(name+"/"+string(step), func(t *testing.T) {
				playBackup(t, 2, interrupted(step, func(s *backupScript) {
					s.publishSlots()
					s.must(s.audit(s.spawn("a1")))
					s.snapshot()
					s.pending = func() { s.replaceAllObjects(replacement) }
					_, _ = s.runner.Round(context.Background()) // if it succeeds, its snapshot is checked
					time.Sleep(48 * time.Hour)
					_, err := s.runner.Round(context.Background())
					s.expect(errors.Is(err, backup.ErrSourceRefused), ruleBackupRuns, "a round of a destroyed source returned %v", err)
					s.prune()
				}))
			})
		}
	}
}

// replaceAllObjects deletes them if body is nil.
func (s *backupScript) replaceAllObjects(body []byte) {
	for _, b := range s.buckets {
		for _, key := range b.Keys() {
			s.take(b, key)
			if body != nil {
				_, err := b.Put(context.Background(), key, bytes.NewReader(body), int64(len(body)), objstore.PutOptions{})
				s.must(err)
			}
		}
		b.seen = len(b.Violations())
	}
}

func TestTrimRecordsAreMergedDuringRounds(t *testing.T) {
	if testing.Short() {
		t.Skip("needs 64 trim records")
	}
	playBackup(t, 1, interrupted(stepSlotsAgain, func(s *backupScript) {
		records := func() int {
			return len(slices.DeleteFunc(s.mem.Keys(), func(key string) bool { return !strings.HasPrefix(key, segment.TrimsPrefix) }))
		}
		owner := s.publish(s.spawn("w1"))
		for range 22 {
			s.must(s.append(owner, localtier.AckShared))
		}
		s.crash(owner)
		a := s.spawn("a1")
		for seq := range segment.Seq(66) {
			s.must(s.trim(a, seq+2))
			s.must(s.audit(a, catalog.DutyTeardown))
		}
		s.expect(records() >= 64, ruleScript, "only %d trim records were written", records())
		s.auditInRounds("merged the trim records", func() bool { return records() < 8 })
	}))
}
