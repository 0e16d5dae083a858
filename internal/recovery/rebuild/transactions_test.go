package rebuild_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

var offsetsKey = topic.CommitKey("g", "in")

// txnSite stores what a coordinator would for the transactional ID "app", which commits offsets of one partition.
type txnSite struct {
	*site
	cuts     *journal.Cuts
	producer txn.Producer
	order    int64
}

func onTxnSite(t *testing.T, mirrored bool, test func(*txnSite)) {
	onSite(t, func(base *site) {
		s := &txnSite{site: base, cuts: journal.NewCuts(base.Catalog, base.Classes)}
		if s.createTopic(); mirrored {
			s.enableMirror()
			s.mirrored("a")
		}
		s.producer.ID, s.producer.State = "app", txn.Empty
		s.change(func(*txn.Update) {})
		s.ok(s.cuts.Start(s.ctx))
		test(s)
	})
}

func (s *txnSite) change(edit func(*txn.Update)) txn.Head {
	u := must(txn.ReadUpdate(s.ctx, s.Catalog, txn.LaneOf("app")))
	edit(u)
	u.Put(&s.producer)
	s.ok(u.Write(s.ctx))
	return u.Head
}

func (s *txnSite) begin() txn.Number {
	s.change(func(u *txn.Update) {
		u.Begin(&s.producer)
		s.producer.Topics = []txn.Topic{{Name: "t", After: map[int32]segment.Pos{0: {}}}}
	})
	s.send()
	return s.producer.Number
}

func (s *txnSite) send() {
	batch := topic.Batch{AckAll: true, Transaction: uint64(s.producer.Number), Records: []topic.Record{{Value: []byte("v")}}}
	must(must(s.open().Topics().Enqueue(s.ctx, partition, "", batch)).Wait(s.ctx))
}

func (s *txnSite) offsets(offset int64, by txn.Number) topic.Commits {
	if s.order++; offset < 0 {
		return topic.Commits{}
	}
	return topic.Commits{Partitions: map[int32]topic.CommittedOffset{0: {Offset: offset, Order: s.order, Transaction: uint64(by)}}}
}

func (s *txnSite) commit(offset int64) txn.Head {
	return s.change(func(u *txn.Update) {
		c := s.offsets(offset, s.producer.Number)
		u.Add(c.Put(offsetsKey), c.Put(txn.OffsetKey(offsetsKey)))
		u.Commit(&s.producer)
	})
}

func (s *txnSite) committed(offset int64) txn.Number {
	n := s.begin()
	s.ok(s.cuts.Await(s.ctx, s.commit(offset)))
	return n
}

func (s *txnSite) aborted() txn.Number {
	n := s.begin()
	s.change(func(u *txn.Update) { u.Abort(&s.producer) })
	return n
}

// reset deletes the offset if it is negative.
func (s *txnSite) reset(offset int64) {
	s.ok(journal.Batch(s.ctx, func(ctx context.Context) error { return s.plain(ctx, offset) }))
}

func (s *txnSite) plain(ctx context.Context, offset int64) error {
	c := s.offsets(offset, 0)
	_, err := s.Catalog.UpdateState(ctx, c.Put(offsetsKey), c.Put(txn.OffsetKey(offsetsKey)), topic.Commits{}.Put(txn.DormantKey(offsetsKey)))
	return err
}

func (s *txnSite) cut()        { s.ok(s.cuts.Flush(s.ctx, 0)) }
func (s *txnSite) publish()    { s.ok(s.writer.Flush(s.ctx)) }
func (s *txnSite) checkpoint() { s.ok(journal.New(s.Direct, s.Classes).Checkpoint(s.ctx)) }

func (s *txnSite) expect(want txn.Outcome, numbers ...txn.Number) {
	s.Helper()
	for i, n := range numbers {
		if got := must(txn.NewOutcomes(s.Catalog).Of(s.ctx, n)); got != want {
			s.Errorf("transaction %d of %v is %s, want %s", i, numbers, got, want)
		}
	}
}

// restores checks the group's offset, which is -1 if it has none, and the transactions in doubt.
func (s *txnSite) restores(r *rebuild.Report, offset int64, doubts ...txn.Number) {
	s.Helper()
	got := int64(-1)
	if stored, err := s.Catalog.GetState(s.ctx, offsetsKey); err == nil {
		c, _ := topic.DecodeCommits(stored.Value)
		got = c.Partitions[0].Offset
	}
	if got != offset || !slices.EqualFunc(r.InDoubt, doubts, func(d rebuild.InDoubt, n txn.Number) bool { return d.Number == n }) {
		s.Errorf("offset %d with %v in doubt, want %d with %v", got, r.InDoubt, offset, doubts)
	}
	s.expect(txn.Void, doubts...)
	if len(doubts) > 0 && !s.commitsFail() {
		s.Error("the lane does not record that transactions were undone")
	}
}

// commitsFail reports whether the dropped producer's commit would fail its application.
func (s *txnSite) commitsFail() bool {
	return !must(txn.ReadHeads(s.ctx, s.Catalog)).Lanes[txn.LaneOf("app")].Undone.IsZero()
}

func TestRebuildKeepsAcknowledgedCommits(t *testing.T) {
	t.Parallel()
	onTxnSite(t, false, func(s *txnSite) {
		first, aborted, last := s.committed(1), s.aborted(), s.committed(2)
		s.stop()
		for range 2 {
			s.restores(s.rebuild(), 2)
			if s.commitsFail() {
				s.Error("nothing was undone, but Flink could not restore its savepoint")
			}
			s.expect(txn.Committed, first, last)
			s.expect(txn.Aborted, aborted)
			s.expect(txn.Void, last+txn.Lanes, last+1)
			must(s.Catalog.GetState(s.ctx, txn.AbortRecord{Number: aborted}.Put().Key))
		}
	})
}

func TestRebuildListsTransactionsInDoubt(t *testing.T) {
	t.Parallel()
	onTxnSite(t, false, func(s *txnSite) {
		s.committed(1)
		open := s.begin()
		s.cut()
		s.commit(2)
		unknown := s.begin()
		s.stop()
		// This run fails after its checkpoint, in which both are void.
		cat := memory.New(memory.Options{})
		if _, err := rebuild.Run(s.ctx, options(s.Classes, neverOpens{cat})); !errors.Is(err, catalog.ErrUnavailable) {
			s.Fatal(err)
		}
		r := s.rebuild()
		if got, want := fmt.Sprint(r.InDoubt), fmt.Sprintf("[{%d app [%s]} {%d  [%[2]s]}]", open, partition, unknown); got != want {
			s.Errorf("got %s, want %s", got, want)
		}
		s.restores(r, 1, open, unknown)
		s.restores(s.rebuild(), 1)
	})
}

func TestRepeatedRebuildKeepsTheCommitsOfAHealthyCatalog(t *testing.T) {
	t.Parallel()
	onTxnSite(t, true, func(s *txnSite) {
		s.committed(1)
		s.checkpoint()
		last := s.committed(2)
		unreadable, interrupted := options(s.Classes, memory.New(memory.Options{})), options(s.Classes, nil)
		unreadable.Previous = verbs.Around(s.Direct, func(ctx context.Context, v verbs.Verb, call func(context.Context) error) error {
			if v.Name == "ListState" && v.About[0] == txn.CutKeys {
				return catalog.ErrUnavailable
			}
			return call(ctx)
		})
		interrupted.Previous = s.Direct
		interrupted.Create = func(context.Context) (catalog.Catalog, error) { return nil, catalog.ErrUnavailable }
		for _, o := range []rebuild.Options{unreadable, interrupted} {
			if _, err := rebuild.Run(s.ctx, o); !errors.Is(err, catalog.ErrUnavailable) {
				s.Fatal(err)
			}
		}
		s.restores(s.rebuild(), 2)
		s.expect(txn.Committed, last)
	})
}

func TestRepeatedRebuildKeepsCommitsAcrossADatabaseRestart(t *testing.T) {
	t.Parallel()
	onTxnSite(t, true, func(s *txnSite) {
		aborted := s.aborted()
		s.cut()
		last := s.committed(2)
		s.change(func(u *txn.Update) { u.Jump(0) })
		must(witness.Revoke(s.ctx, s.Classes, 1)) // by a rebuild that got no further
		s.restores(s.rebuild(s.withPrevious), 2)
		s.expect(txn.Committed, last)
		s.expect(txn.Aborted, aborted)
	})
}

func TestRestoredCatalogDoesNotChangeOutcomes(t *testing.T) {
	t.Parallel()
	for _, lost := range []string{"begin", "commit", "abort"} {
		onTxnSite(t, false, func(s *txnSite) {
			db := s.Direct.(*memory.Catalog)
			backup := db.Snapshot()
			n, want := s.begin(), txn.Committed
			if s.stop(); lost != "begin" {
				backup = db.Snapshot()
			}
			if lost == "abort" {
				want = txn.Aborted
				s.change(func(u *txn.Update) { u.Abort(&s.producer) })
			} else {
				s.commit(1)
			}
			s.cut()
			db.Restore(backup)
			for range 5 { // the lane's serial overtakes the cut's
				s.change(func(u *txn.Update) { u.Jump(0) })
			}
			if lost == "abort" {
				s.commit(1)
			}
			s.rebuild(s.withPrevious)
			s.expect(want, n)
		})
	}
}

type neverOpens struct{ *memory.Catalog }

func (neverOpens) SetTopologyState(context.Context, segment.Epoch, catalog.TopologyState, catalog.TopologyState) (catalog.Topology, error) {
	return catalog.Topology{}, catalog.ErrUnavailable
}

func TestRebuildUndoesCommitsWhoseMirroredRowsAreLost(t *testing.T) {
	t.Parallel()
	for _, lost := range []bool{false, true} {
		onTxnSite(t, true, func(s *txnSite) {
			whole := s.committed(1)
			s.cut()
			torn := s.begin()
			s.publish()
			s.send()
			s.commit(2)
			aborted := s.aborted()
			for range 3 {
				s.checkpoint()
			}
			if p := must(journal.ReadProven(s.ctx, s.Catalog)); !p.Has(whole) || p.Has(torn) {
				s.Errorf("proven: %v", p)
			}
			if lost {
				s.restores(s.rebuild(), 1, torn)
				s.expect(txn.Void, aborted)
			} else {
				last := s.committed(3)
				s.restores(s.rebuild(s.withPrevious), 3)
				s.expect(txn.Committed, torn, last)
			}
			s.expect(txn.Committed, whole)
		})
	}
}

func TestRebuildOrdersResetsAndTransactionalOffsets(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]int64{
		"lost":                       -1,
		"commit plain cut":           8,
		"reset lost":                 3,
		"reset commit cut lost":      7,
		"commit reset cut lost":      3,
		"commit cut reset lost":      3,
		"commit cut delete":          -1,
		"commit cut delete lost":     -1,
		"commit delete commit cut":   7,
		"commit cut prune lost":      7,
		"commit reset prune lost":    3,
		"commit cut lost reset lost": 3,
	} {
		t.Run(script, func(t *testing.T) {
			onTxnSite(t, true, func(s *txnSite) {
				var lost []txn.Number
				steps := map[string]func(){
					"commit": func() { s.committed(7); s.publish() },
					"lost":   func() { lost = append(lost, s.committed(9)); s.checkpoint() },
					"reset":  func() { s.reset(3) },
					"delete": func() { s.reset(-1) },
					"prune":  func() { s.checkpoint(); s.checkpoint() },
					"plain":  func() { s.ok(s.plain(s.ctx, 8)) },
					"cut":    s.cut,
				}
				for step := range strings.FieldsSeq(script) {
					steps[step]()
				}
				s.restores(s.rebuild(), want, lost...)
			})
		})
	}
}

func TestRestoredBucketDoesNotBringBackDeletedOffsets(t *testing.T) {
	t.Parallel()
	onTxnSite(t, false, func(s *txnSite) {
		s.committed(7)
		s.stop()
		s.checkpoint()
		store, inSnapshot := s.Classes["standard"].First(), map[string]bool{}
		for info, err := range store.List(s.ctx, "", "") {
			s.ok(err)
			inSnapshot[info.Key] = true
		}
		s.committed(8)
		s.committed(9)
		s.stop()
		s.reset(-1)
		for info, err := range store.List(s.ctx, "", "") {
			s.ok(err)
			if !inSnapshot[info.Key] {
				must(store.Delete(s.ctx, []string{info.Key}))
			}
		}
		s.rebuild(s.withPrevious)
		if stored, err := s.Catalog.GetState(s.ctx, offsetsKey); !errors.Is(err, catalog.ErrNotFound) {
			s.Errorf("the deleted offsets are %s (%v)", stored.Value, err)
		}
	})
}

func TestLostCutsNeverRevealAnAbort(t *testing.T) {
	t.Parallel()
	for _, lost := range []string{"one", "two", "journal"} {
		onTxnSite(t, false, func(s *txnSite) {
			all := []txn.Number{s.committed(1), s.aborted(), s.committed(2), s.committed(3), s.committed(4)}
			s.stop()
			switch keys := s.keys(segment.JournalPrefix); lost {
			case "one":
				s.delete(keys[len(keys)-3])
				s.restores(s.rebuild(), 4)
				s.expect(txn.Aborted, all[1])
			case "two":
				s.delete(keys[len(keys)-3:][:2]...)
				s.restores(s.rebuild(), 1, all[1:]...)
			default:
				s.dropJournal()
				s.restores(s.rebuild(), -1, all...)
			}
		})
	}
}

func TestCutsDoNotGrowWithCommits(t *testing.T) {
	t.Parallel()
	onTxnSite(t, true, func(s *txnSite) {
		before := len(s.keys(segment.JournalPrefix))
		for i := range int64(50) {
			if i < 25 {
				s.committed(i)
			}
			time.Sleep(journal.CutEvery / 10)
			s.ok(s.cuts.Flush(s.ctx, journal.CutEvery))
		}
		if n := len(s.keys(segment.JournalPrefix)) - before; n != 3 {
			s.Errorf("%d cuts, want 3", n)
		}
		s.publish()
		s.checkpoint()
		if s.checkpoint(); len(s.keys(segment.JournalPrefix)) != 2 {
			s.Errorf("the journal still has %v", s.keys(segment.JournalPrefix))
		}
		s.restores(s.rebuild(), 24)
	})
	onTxnSite(t, false, func(s *txnSite) {
		before := len(s.keys(segment.JournalPrefix))
		var waiting sync.WaitGroup
		for range 20 {
			head := s.change(func(*txn.Update) {})
			waiting.Go(func() {
				if err := s.cuts.Await(s.ctx, head); err != nil {
					s.Error(err)
				}
			})
		}
		if waiting.Wait(); len(s.keys(segment.JournalPrefix)) != before+1 {
			s.Errorf("the commits did not share a cut: %v", s.keys(segment.JournalPrefix)[before:])
		}
	})
}

func TestCommitIsNotAcknowledgedOnceItIsUndone(t *testing.T) {
	t.Parallel()
	onTxnSite(t, false, func(s *txnSite) {
		s.begin()
		lost := s.commit(1)
		lost.Serial++
		if err := s.cuts.Await(s.ctx, lost); !errors.Is(err, journal.ErrUndone) {
			s.Errorf("after a failover: %v", err)
		}
		n, head := s.begin(), s.commit(2)
		s.stop()
		s.restores(s.rebuild(), 1, n)
		if err := s.cuts.Await(s.ctx, head); !errors.Is(err, catalog.ErrRolledBack) {
			s.Errorf("after a rebuild: %v", err)
		}
	})
}

// A deletion of offsets can fall between any two reads of a cut.
func TestCutDoesNotUndoAConcurrentDeletion(t *testing.T) {
	t.Parallel()
	for at, hit := 1, true; hit; at++ {
		onTxnSite(t, false, func(s *txnSite) {
			s.begin()
			s.commit(1)
			s.stop()
			calls, writing := 0, false
			racing := verbs.Around(s.Direct, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
				if !writing {
					if calls++; calls == at {
						s.reset(-1)
					}
				}
				writing = writing || v.Mutates
				return do(ctx)
			})
			s.ok(journal.NewCuts(racing, s.Classes).Flush(s.ctx, 0))
			if hit = calls >= at; hit {
				s.restores(s.rebuild(), -1)
			}
		})
	}
}

func TestSalvageAppendsOnlyProvenCommits(t *testing.T) {
	t.Parallel()
	onTxnSite(t, true, func(s *txnSite) {
		forgotten, aborted, committed, open := s.aborted(), s.aborted(), s.committed(1), s.begin()
		s.rebuild()
		s.abandon()
		s.quarantined()
		// These are the outcomes that a takeover would have left.
		s.change(func(u *txn.Update) {
			void := txn.Range{First: open + txn.Lanes, Last: must(txn.ReadRanges(s.ctx, s.Catalog, open.Lane(), committed))[0].Last, Void: true}
			u.Hide(void)
			u.Hide(txn.Range{First: aborted, Last: aborted})
			u.Forget(forgotten)
			u.Head.Open = []txn.Running{{Number: open, ID: "app"}}
		})
		q := must(localtier.ListQuarantineOn(s.ctx, s.disk, s.Dir+"/writer"))[0]
		o := localtier.SalvageOptions{
			Catalog: s.Catalog, Classes: s.Classes, Shards: 1, FS: s.disk, Send: s.writer.AppendWith, IncludeDeleted: true,
			Flush: func(ctx context.Context, _ segment.Shard) error { return s.writer.Flush(ctx) },
		}
		if _, err := localtier.SalvageWith(s.ctx, q, o); !errors.Is(err, catalog.ErrConflict) {
			s.Errorf("with an open transaction: %v", err)
		}
		s.commit(2)
		result := must(localtier.SalvageWith(s.ctx, q, o))
		if rows := must(s.read(partition, segment.Pos{})); len(rows) != 2 || result.Uncommitted[partition] != 2 {
			s.Errorf("%d rows after %+v", len(rows), result)
		}
	})
}

func TestFsckChecksTransactions(t *testing.T) {
	t.Parallel()
	onTxnSite(t, false, func(s *txnSite) {
		aborted := s.aborted()
		s.begin()
		for want, key := range []string{"unrelated", txn.Range{Last: aborted}.Put().Key, txn.ProducerKey("app")} {
			must(s.Catalog.UpdateState(s.ctx, catalog.StateChange{Key: key, Delete: true, Expect: catalog.AnyVersion}))
			if r := must(check.Fsck(s.ctx, s.Catalog, s.Classes, check.Config{})); len(r.Damage) != want {
				s.Errorf("without %s: %+v", key, r.Damage)
			}
		}
	})
}

func TestRebuildReportsDeletedInputOfUndoneTransactions(t *testing.T) {
	t.Parallel()
	onTxnSite(t, true, func(s *txnSite) {
		s.producesAt("topics/in/0", 0)
		s.producesAt("topics/in/0", 1)
		s.producesAt("topics/in/0", 2)
		s.committed(1)
		s.cut()
		s.publish()
		undone := s.committed(2)
		s.cut()
		must(s.Catalog.TrimStream(s.ctx, "topics/in/0", must(s.Catalog.Stream(s.ctx, "topics/in/0")).Last))
		r := s.rebuild()
		if s.restores(r, 2, undone); !hasNote(r, `Group "g"`) {
			s.Errorf("notes: %q", r.Notes)
		}
	})
}

func TestRebuildNoticesTheLostLastSlotOfACommit(t *testing.T) {
	t.Parallel()
	onTxnSite(t, false, func(s *txnSite) {
		s.begin()
		s.send()
		slots := s.keys("seg/")
		s.ok(s.cuts.Await(s.ctx, s.commit(1)))
		s.stop()
		s.delete(s.keys("seg/")[len(slots)-1:]...)
		if r := s.rebuild(); !r.Incomplete() {
			s.Errorf("report: %+v", r)
		}
		if rows, err := s.read(partition, segment.Pos{}); err == nil {
			s.Errorf("read %d rows without an error", len(rows))
		}
	})
}

func TestRestoredBucketDoesNotRevealForgottenAborts(t *testing.T) {
	t.Parallel()
	onTxnSite(t, false, func(s *txnSite) {
		kept, aborted, open := s.committed(1), s.aborted(), s.begin()
		s.cut()
		s.stop()
		backup, mark := s.keys(segment.JournalPrefix), s.get(segment.WitnessKey())
		s.change(func(u *txn.Update) { u.Abort(&s.producer) })
		s.cut()
		s.change(func(u *txn.Update) { u.Forget(aborted); u.Forget(open) })
		s.delete(s.keys(segment.JournalPrefix)[len(backup):]...)
		s.put(segment.WitnessKey(), mark)
		s.restores(s.rebuild(s.withPrevious), 1, open)
		s.expect(txn.Committed, kept)
		s.expect(txn.Aborted, aborted)
	})
}

func TestReplacingTheJournalWaitsForMirroredRows(t *testing.T) {
	t.Parallel()
	onTxnSite(t, true, func(s *txnSite) {
		s.committed(1)
		j, old := journal.New(s.Direct, s.Classes), s.keys(segment.JournalPrefix)
		for range 2 {
			if must(j.Replace(s.ctx, 1)) {
				s.Fatal("the only proven cut was replaced")
			}
		}
		s.publish()
		undone := s.committed(2) // the mirror is never empty
		s.cut()
		if !must(j.Replace(s.ctx, 1)) || slices.Contains(old, s.keys(segment.JournalPrefix)[0]) {
			s.Errorf("the journal still has %v", s.keys(segment.JournalPrefix))
		}
		s.restores(s.rebuild(), 1, undone)
	})
}
