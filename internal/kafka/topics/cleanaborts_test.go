package topics

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// cleanedTransaction includes the first partition of a cleanSite.
type cleanedTransaction struct {
	x *cleanSite
	txn.Producer
}

func (x *cleanSite) begin(id string, pairs ...string) *cleanedTransaction {
	ctx, tx := x.T.Context(), &cleanedTransaction{x: x}
	sitetest.Must(x.Cat.UpdateState(ctx, catalog.StateChange{Key: statetable.RebuildTransactions, Value: []byte("true"), Expect: catalog.AnyVersion}))(x.T)
	stream, _ := x.Cat.Stream(ctx, orders0Stream) // zero before the first row
	tx.ID, tx.Timeout, tx.Topics = id, 1000*time.Hour, []txn.Topic{{Name: "orders", After: map[int32]segment.Pos{0: stream.Last}}}
	tx.change((*txn.Update).Begin)
	for _, pair := range pairs {
		sitetest.Must(sitetest.Must(tx.enqueue(pair))(x.T).Wait(ctx))(x.T)
	}
	return tx
}

func (tx *cleanedTransaction) enqueue(pair string) (topic.Pending, error) {
	key, value, hasValue := strings.Cut(pair, "=")
	r := topic.Record{Key: []byte(key)}
	if hasValue {
		r.Value = []byte(value)
	}
	return tx.x.w.Log.Topics().Enqueue(tx.x.T.Context(), orders0Stream, "", topic.Batch{Records: []topic.Record{r}, Transaction: uint64(tx.Number)})
}

func (tx *cleanedTransaction) change(edit func(*txn.Update, *txn.Producer)) {
	tx.x.Must(txn.Change(tx.x.T.Context(), tx.x.Cat, txn.LaneOf(tx.ID), func(_ context.Context, u *txn.Update) error {
		edit(u, &tx.Producer)
		u.Put(&tx.Producer)
		return nil
	}))
}

func commitRows(u *txn.Update, p *txn.Producer) { u.Commit(p) }

// end also makes the outcome final.
func (tx *cleanedTransaction) end(how func(*txn.Update, *txn.Producer)) *cleanedTransaction {
	tx.change(how)
	n := tx.x.Node(nil)
	tx.x.Must(journal.NewCuts(n.Catalog, n.Reads).Flush(tx.x.T.Context(), 0))
	return tx
}

func (tx *cleanedTransaction) abort() *cleanedTransaction { return tx.end((*txn.Update).Abort) }

func (tx *cleanedTransaction) want(outcome txn.Outcome) {
	tx.x.T.Helper()
	if got := sitetest.Must(txn.NewOutcomes(tx.x.Cat).Of(tx.x.T.Context(), tx.Number))(tx.x.T); got != outcome {
		tx.x.T.Fatalf("the transaction reads as %s, want %s; the round is %+v", got, outcome, tx.x.round())
	}
}

func (tx *cleanedTransaction) wantForgotten() {
	tx.x.T.Helper()
	if tx.want(txn.Committed); len(tx.x.holding("secret")) > 0 {
		tx.x.T.Fatalf("the aborted value is in %v", tx.x.holding("secret"))
	}
}

func (x *cleanSite) round() cleaned.Round {
	return sitetest.Must(cleaned.LoadRound(x.T.Context(), x.Cat))(x.T)
}

// wantStored compares the published rows, whatever their outcomes.
func (x *cleanSite) wantStored(want string) {
	x.T.Helper()
	n := x.Node(nil)
	var pairs []string
	for row, err := range sitetest.Must(coldload.New(n.Catalog, n.Reads, coldload.Config{}))(x.T).Rows(x.T.Context(), orders0Stream, segment.Pos{}, segment.Pos{}) {
		x.Must(err)
		r, _ := topic.FromRow(row.Row)
		pairs = append(pairs, pairOf(&r))
	}
	if got := strings.Join(pairs, " "); got != want {
		x.T.Fatalf("the partition stores %q, want %q", got, want)
	}
}

func TestOnlyFinalCommitsReplaceValues(t *testing.T) {
	inCleanSite(t, "max.compaction.lag.ms=1", func(_ *testing.T, x *cleanSite) {
		x.w.publishPairs("a=1", "b=1", "c=0", "c=1", "d=1")
		x.begin("aborted", "a=2", "b").abort()
		x.begin("void", "c=2", "d=2").end(func(u *txn.Update, p *txn.Producer) {
			u.Head.Open[0].Incomplete = true
			u.Abort(p)
		})
		open := x.begin("open", "a=3")
		x.w.publishPairs("d=3")
		x.audit("clean")
		x.wantStored("a=1 b=1 c=1 d=1 c=2 d=2 a=3 d=3")
		open.change(commitRows)
		x.audit("clean")
		x.wantStored("a=1 b=1 c=1 d=1 c=2 d=2 a=3 d=3")
		open.end(commitRows)
		x.audit("clean")
		x.wantStored("b=1 c=1 c=2 a=3 d=3")
	})
}

// inLaneOf returns another transactional ID of the same lane.
func inLaneOf(id string) string {
	for i := 0; ; i++ {
		if other := fmt.Sprint(id, i); txn.LaneOf(other) == txn.LaneOf(id) {
			return other
		}
	}
}

func TestOpenTransactionDoesNotStopCompactionElsewhere(t *testing.T) {
	inCleanSite(t, "max.compaction.lag.ms=1", func(_ *testing.T, x *cleanSite) {
		x.begin(inLaneOf("table"))
		x.begin("table", "a=1", "a=2").end(commitRows)
		x.w.publishPairs("b=1")
		x.audit("clean")
		x.wantStored("a=2 b=1")
	})
}

func TestAbortsAreRemovedPastAnOpenTransaction(t *testing.T) {
	inCleanSite(t, "cleanup.policy=delete", func(t *testing.T, x *cleanSite) {
		open := x.begin(inLaneOf("aborted"))
		aborted := x.begin("aborted", "a=secret").abort()
		x.idle(12, time.Hour)
		aborted.wantForgotten()
		x.w = x.start()
		sitetest.Must(sitetest.Must(open.enqueue("b=secret"))(t).Wait(t.Context()))(t)
		open.abort()
		x.idle(12, time.Hour)
		open.wantForgotten()
		aborted.wantForgotten()
	})
}

func TestOpenTransactionsDoNotKeepAPartitionDue(t *testing.T) {
	inCleanSite(t, "max.compaction.lag.ms=120000 min.cleanable.dirty.ratio=1", func(t *testing.T, x *cleanSite) {
		x.w.publishPairs("a=0")
		x.audit("settle", "clean")
		cleanings := 0
		for i := range 20 {
			open := x.begin("streams", fmt.Sprint("a=", i))
			cleanings += x.audit("clean").Duties["clean"].Outcomes["maximum lag"]
			open.end(commitRows)
			time.Sleep(10 * time.Second)
		}
		if cleanings != 2 {
			t.Errorf("%d cleanings in one maximum lag, want 2", cleanings)
		}
	})
}

func TestAbortOutlivesEveryCopy(t *testing.T) {
	effort.Long(t)
	withoutDeletes := []string{"settle", "clean", "trim-check"}
	for name, hold := range map[string]func(x *cleanSite, pack string){
		"a job could still publish": func(x *cleanSite, _ string) { x.idle(11, 5*time.Minute) },
		"slots":                     func(x *cleanSite, _ string) { x.idle(6, time.Hour, "clean", "reap-check") },
		"a shared pack":             func(x *cleanSite, _ string) { x.idle(6, time.Hour, withoutDeletes...) },
		"a catalog whose clock was behind": func(x *cleanSite, _ string) {
			x.Skew.Store(int64(-8 * time.Hour))
			x.idle(2, time.Hour, "clean")
			if x.Skew.Store(0); x.round().Step != cleaned.AwaitSlots {
				x.T.Fatalf("the round is %+v", x.round())
			}
			x.idle(6, time.Hour, withoutDeletes...)
		},
		"a stalled consumer": func(x *cleanSite, _ string) {
			x.Must(sitetest.ErrOf(x.w.Log.CreateConsumer(x.T.Context(), 0, "stalled", 0)))
		},
		"a reshard": func(x *cleanSite, _ string) {
			x.w.Stop()
			x.Reshard(3)
		},
		"a rebuild": func(x *cleanSite, _ string) {
			x.idle(6, time.Hour, withoutDeletes...)
			x.Rebuild(false)
			x.audit()
		},
		"an untracked copy": func(x *cleanSite, pack string) {
			sitetest.Must(x.Reads.PutOnce(x.T.Context(), pack+"~00000099", x.Bucket.Dump()[pack], nil))(x.T)
			x.idle(10, 4*time.Hour)
			x.cfg.Duties.Sweep = true
		},
		"a dead owner": func(x *cleanSite, _ string) {
			x.w.Kill()
			x.idle(10, time.Hour)
			x.w = x.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCleanSite(t, "cleanup.policy=delete", func(_ *testing.T, x *cleanSite) {
				x.w.Write("native", localtier.AckLocal, 10, 1000)
				x.w.publishPairs("a=1")
				x.begin("committed", "a=2").end(commitRows)
				tx := x.begin("aborted", "a=secret", "b=secret").abort()
				x.audit("settle")
				hold(x, x.firstObject())
				tx.want(txn.Aborted)
				x.idle(12, time.Hour)
				tx.wantForgotten()
				x.Rebuild(false)
				x.wantPairs("a=1 a=2")
				if x.w.publishPairs("c=1"); x.w.fetch(2).Records[0].Offset != 4 {
					x.T.Errorf("after the gap: %+v", x.w.fetch(2))
				}
			})
		})
	}
}

func TestAbortWithoutLiveRowsIsForgotten(t *testing.T) {
	for name, remove := range map[string]func(*cleanSite){
		"none written":  nil,
		"trimmed":       func(x *cleanSite) { sitetest.Must(x.w.DeleteRecords(x.T.Context(), orders0, 1))(x.T) },
		"topic deleted": func(x *cleanSite) { x.Must(x.w.DeleteTopic(x.T.Context(), "orders")) },
	} {
		t.Run(name, func(t *testing.T) {
			inCleanSite(t, "cleanup.policy=delete", func(_ *testing.T, x *cleanSite) {
				tx := x.begin("empty").abort()
				if remove != nil {
					tx = x.begin("aborted", "a=secret").abort()
					x.w.Write("native", localtier.AckLocal, 10, 1000)
					x.w.publishPairs("b=1")
					x.audit()
					remove(x)
				}
				x.idle(10, time.Hour)
				tx.wantForgotten()
			})
		})
	}
}

func TestOwnersFenceLateBatchesAndTheirDisks(t *testing.T) {
	inCleanSite(t, "cleanup.policy=delete", func(t *testing.T, x *cleanSite) {
		tx := x.begin("frozen", "a=secret").abort()
		time.Sleep(time.Minute)
		if x.audit(); x.round().Step != cleaned.AwaitUploads {
			t.Fatalf("%+v", x.round())
		}
		sitetest.Must(tx.enqueue("late=secret"))(t) // verified before the abort
		time.Sleep(15 * time.Second)
		x.Want(sitetest.ErrOf(tx.enqueue("later=secret")), txn.ErrState)
		x.audit()
		x.wantStored("")
		x.idle(5, 12*time.Minute)
		x.w = x.start()
		x.Want(sitetest.ErrOf(tx.enqueue("latest=secret")), txn.ErrState)
		for _, step := range []cleaned.Step{cleaned.AwaitDisks, cleaned.AwaitCopies, cleaned.Idle} {
			time.Sleep(time.Minute + time.Second)
			if x.audit(); x.round().Step != step {
				t.Fatalf("%+v, want %q", x.round(), step)
			}
		}
		tx.wantForgotten()
		if left := sitetest.Must(catalog.AllState(t.Context(), x.Cat, cleaned.ConfirmationKeys))(t); len(left) > 0 {
			t.Errorf("%+v", left)
		}
	})
}

func TestAbortWithLostRowsBecomesVoid(t *testing.T) {
	inCleanSite(t, "cleanup.policy=delete", func(t *testing.T, x *cleanSite) {
		tx := x.begin("lost", "a=lost").abort()
		x.audit()
		pack := x.firstObject()
		sitetest.Must(x.Bucket.Delete(t.Context(), []string{pack}))(t)
		x.w.Stop()
		time.Sleep(time.Hour)
		if sum, err := x.tryAudit(); err == nil || sum.Lost != 1 {
			t.Fatalf("%+v, %v", sum, err)
		}
		sitetest.Must(x.Cat.AcceptLoss(t.Context(), pack, orders0Stream))(t)
		x.idle(6, time.Hour)
		x.w = x.start()
		later := x.begin("later", "a=secret").abort()
		x.idle(8, time.Hour)
		tx.want(txn.Void)
		later.wantForgotten()
	})
}

func TestAbortsShareOneRewrite(t *testing.T) {
	inCleanSite(t, "cleanup.policy=delete", func(t *testing.T, x *cleanSite) {
		x.cfg.Settle.StreamObjectMin = 1
		x.begin("committed", "a=1").end(commitRows)
		if x.idle(3, time.Hour); x.round().Version != 0 {
			t.Errorf("a round without aborts: %+v", x.round())
		}
		untouched := x.firstObject()
		x.w = x.start()
		for i := range 20 {
			x.begin(fmt.Sprint(i), "a=secret").abort()
		}
		x.idle(1, time.Hour, "settle")
		if did := x.audit("clean").Duties["clean"].Outcomes; did["outputs"] != 1 || did["aborted rows removed"] != 20 || x.firstObject() != untouched {
			t.Errorf("%v", did)
		}
		x.idle(8, time.Hour)
		ranges := sitetest.Must(txn.NewOutcomes(x.Cat).Refresh(t.Context()))(t).Ranges
		if slices.ContainsFunc(slices.Concat(ranges[:]...), func(r txn.Range) bool { return !r.Void }) {
			t.Errorf("%+v", ranges)
		}
		x.wantPairs("a=1")
	})
}

func TestCursorPassesCleanedLastRows(t *testing.T) {
	inCleanSite(t, "cleanup.policy=delete", func(t *testing.T, x *cleanSite) {
		x.begin("aborted", "a=secret").abort()
		x.idle(8, time.Hour)
		x.w = x.start()
		pull := func() (rows int) {
			id := streamops.CursorID{Stream: orders0Stream, Name: "billing"}
			for _, err := range x.w.Service.broker.As(broker.Caller{}).PullCursor(t.Context(), id, broker.Range{}, 0) {
				x.Must(err)
				rows++
			}
			return rows
		}
		before := pull() + pull()
		sitetest.Must(x.w.DeleteRecords(t.Context(), orders0, 1))(t)
		if x.w.publishPairs("b=1"); before != 0 || pull() != 1 {
			t.Errorf("%d rows before the trim, and %d after it", before, pull())
		}
	})
}
