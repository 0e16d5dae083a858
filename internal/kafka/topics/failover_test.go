package topics

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
)

// loseCommits produces records that a consumer sees and a promoted standby lacks.
func (w *topicWriter) loseCommits(records int) {
	db, ok := w.x.Cat.(*memory.Catalog)
	if !ok {
		w.x.T.Fatal("the catalog is wrapped")
	}
	standby := db.Snapshot()
	w.produce(records)
	db.Restore(standby)
}

func TestDatabaseFailoverReusesNoOffset(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*topicSite, *topicWriter)
		gaps int
	}{
		"the writer dies":       {func(_ *topicSite, w *topicWriter) { w.Kill() }, 1},
		"the writer stops":      {func(_ *topicSite, w *topicWriter) { w.Stop() }, 0},
		"the writer dies later": {func(_ *topicSite, w *topicWriter) { time.Sleep(11 * time.Second); w.Kill() }, 0},
		"a reshard takes over": {func(x *topicSite, w *topicWriter) {
			w.Kill()
			time.Sleep(2 * localtier.DefaultLeaseTime)
			x.Reshard(2)
		}, 1},
		"twice at one position": {func(x *topicSite, w *topicWriter) {
			w.Kill()
			w = x.start()
			w.loseCommits(5)
			w.Kill()
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			for _, enabledFirst := range []bool{true, false} {
				inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
					if enabledFirst {
						x.EnableMirror()
					}
					w := x.start()
					x.EnableMirror()
					w.create("orders", 1)
					w.produce(2)
					w.loseCommits(5)
					c.then(x, w)
					x.start().Kill() // a further takeover adds no gap
					w = x.start()
					w.produce(8)
					if end := w.wantToEnd(7, 8); end/topic.LossGap != int64(c.gaps) {
						t.Errorf("the end is %d, want %d gaps", end, c.gaps)
					}
					if got := sitetest.Must(stranded.List(t.Context(), x.Cat))(t); len(got) != c.gaps || c.gaps > 0 && (!got[0].Mirrored || got[0].LastSafe != 2) {
						t.Errorf("reported failovers: %+v", got)
					}
				})
			}
		})
	}
}

func TestLossOfTheFirstMirroredRowsIsNoticed(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		x.EnableMirror()
		w.loseCommits(5)
		w.Kill()
		x.Want(witness.New(x.Cat, x.Node(nil).Classes).Check(t.Context()), catalog.ErrRolledBack)
	})
}

func TestADeletionWhoseMarkIsLostDoesNotSucceed(t *testing.T) {
	for _, topicLost := range []bool{false, true} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			db, ok := x.Cat.(*memory.Catalog)
			if !ok {
				t.Fatal("the catalog is wrapped")
			}
			w := x.start()
			standby := db.Snapshot()
			if w.create("orders", 1); !topicLost {
				standby = db.Snapshot()
			}
			w.produce(3)
			w.Kill() // so the deletion waits
			time.AfterFunc(deletePoll/2, func() { db.Restore(standby) })
			x.Want(x.command().DeleteTopic(t.Context(), "orders"), ErrTopicDeleting)
		})
	}
}

func TestLostUploadsResetNoConsumer(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		db, ok := x.Cat.(*memory.Catalog)
		if !ok {
			t.Fatal("the catalog is wrapped")
		}
		x.EnableMirror()
		w := x.start()
		w.create("orders", 1)
		standby := db.Snapshot()
		w.produce(2)
		w.Stop()
		w = x.start()
		w.produce(1)
		x.Must(w.fetch(2).Err)
		db.Restore(standby)
		x.Want(w.fetch(1).Err, catalog.ErrUnavailable)
	})
}

func TestUploadsThatAreRegisteredAgainDuringAFetchResetNoConsumer(t *testing.T) {
	effort.Long(t)
	for delay := range int64(10) {
		atEachCall(t, func(ctx context.Context, x *topicSite, f *failover) {
			w := x.start()
			w.create("orders", 1)
			f.standby = f.db.Snapshot()
			w.produce(2)
			w.produce(1)
			time.Sleep(3 * time.Minute) // the first rows leave the writer's disk
			x.Must(w.fetch(3).Err)
			f.replayAfter(x, delay)
			if got := fetchOne(ctx, w.Session, orders0, 1, 1<<20, 0); errors.Is(got.Err, ErrOffsetRange) {
				t.Errorf("with a failover at call %d and a replay %d calls later: %v", f.at, delay, got.Err)
			}
		})
	}
}

func TestPartitionThatLoadsDuringAFailoverReusesNoOffset(t *testing.T) {
	for _, batched := range []bool{false, true} {
		atEachCall(t, func(ctx context.Context, x *topicSite, f *failover) {
			w := x.start()
			w.create("orders", 1)
			w.Write(orders0Stream, localtier.AckShared, 2, 10)
			f.standby = f.db.Snapshot()
			w.Write(orders0Stream, localtier.AckShared, 3, 10)
			f.replayAfter(x, 4)
			log := w.broker.StreamLog(orders0Stream).Topics()
			log.Reload(orders0Stream)
			if batched {
				if err := log.Load(ctx, []string{orders0Stream}); err != nil {
					x.Want(err, catalog.ErrUnavailable)
				}
			}
			if end, err := log.End(ctx, orders0Stream); err != nil {
				x.Want(err, catalog.ErrUnavailable)
			} else if end.Next != 5 {
				t.Errorf("with a failover at call %d (batched: %v), the next offset is %d, want 5", f.at, batched, end.Next)
			}
		})
	}
}
