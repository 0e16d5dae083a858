package topics

import (
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// withLostPartition leaves an open transaction at offsets 1 and 2 of a partition that its record does not list.
// Offset 0 is much older. The database has then started on a timeline, and no lane shows that yet.
func withLostPartition(t *testing.T, timeline string, test func(*topicSite, *txnClient)) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		inner, ok := x.Cat.(*memory.Catalog)
		if !ok {
			t.Fatal("the catalog is wrapped")
		}
		db := &serverPair{Catalog: inner}
		db.timeline.Store(new(primaryTimeline))
		x.Cat = db
		w, c := x.start(), x.txnClient(1)
		w.create("orders", 1)
		w.upload(1, 1)
		time.Sleep(5 * time.Minute)
		c.LogEpoch = 1
		c.begin(w, 1)
		c.send(w, 1, 2)
		w.upload(1, 1)
		c.begin(w, 0)
		w.Stop()
		db.startFrom(db.Snapshot(), timeline)
		test(x, c)
	})
}

func TestTransactionThatLostItsPartitionStaysUnstable(t *testing.T) {
	for _, laneShowsFailover := range []bool{false, true} {
		withLostPartition(t, promotedTimeline, func(x *topicSite, c *txnClient) {
			t, ctx := x.T, x.T.Context()
			if laneShowsFailover {
				sitetest.Must(txn.Sweep(ctx, x.Cat))(t)
			}
			w := x.start()
			_, rows := w.caller.Read(ctx, orders0Stream, broker.Range{FromEnd: true, Tail: 1})
			var tail []int64
			for row, err := range rows {
				x.Must(err)
				record, _ := topic.FromRow(row.Row)
				tail = append(tail, record.Offset)
			}
			if !slices.Equal(tail, []int64{0}) {
				t.Errorf("a read from the end got the offsets %v, want only 0", tail)
			}
			producers, errs := w.Producers(ctx, []Partition{orders0})
			x.Must(errs[0])
			if got := producers[0]; len(got) != 1 || got[0].TransactionStart != 1 {
				t.Errorf("got the producers %+v, want one with a transaction at offset 1", got)
			}
			if got := fetchAll(ctx, w.Session, committedFetch(1, 3, 1<<20))[0]; got.Count != 0 || got.Stable != 1 {
				t.Errorf("a fetch after the open records got %+v, want nothing and the stable offset 1", got.Fetched)
			}
			w.wantCommittedOffset(Latest, 1)
			plain := c.batch(0, 1)
			plain.TransactionalID = ""
			x.Want(w.store(plain), txn.ErrState)
			c.abort()
			w.wantCommittedOffset(Latest, 4)
		})
	}
}

// The failover keeps the rows, and loses the begin. No coordinator has used the lane since.
func TestFetchReachesTheStableOffsetAfterALostBegin(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		inner, ok := x.Cat.(*memory.Catalog)
		if !ok {
			t.Fatal("the catalog is wrapped")
		}
		db := &serverPair{Catalog: inner}
		db.timeline.Store(new(primaryTimeline))
		x.Cat = db
		w, c := x.start(), x.txnClient(1)
		w.create("orders", 1)
		c.change(func(*txn.Update) {})
		lane := sitetest.Must(catalog.AllState(t.Context(), db, "txn/"))(t)
		c.begin(w, 1)
		c.send(w, 1, 2)
		w.upload(1, 1)
		w.Stop()
		for _, r := range lane {
			sitetest.Must(db.UpdateState(t.Context(), catalog.StateChange{Key: r.Key, Value: r.Value, Expect: catalog.AnyVersion}))(t)
		}
		db.startFrom(db.Snapshot(), promotedTimeline)

		w = x.start()
		w.wantCommittedOffset(Latest, 3)
		if got := fetchAll(t.Context(), w.Session, committedFetch(1, 0, 1<<20))[0]; got.Count != 1 || got.Stable != 3 {
			t.Errorf("got %+v, want the record after the transaction, and the stable offset 3", got.Fetched)
		}
	})
}

func TestSearchForALostPartitionSkipsOlderRows(t *testing.T) {
	withLostPartition(t, promotedTimeline, func(x *topicSite, c *txnClient) {
		w := x.start()
		open := sitetest.Must(w.openPartition(x.T.Context(), toRead, orders0))(x.T)
		x.Must(w.listOpen(x.T.Context(), open.log))
		sought := map[uint64]segment.Pos{uint64(c.Number): {}}
		x.Must(w.boundUnlisted(x.T.Context(), open, sought))
		view := sitetest.Must(open.view(x.T.Context()))(x.T)
		first, _, _, err := view.firstRow(x.T.Context(), sought[uint64(c.Number)].Next(), coldload.Bounds{})
		x.Must(err)
		if first.offset != 1 {
			x.T.Errorf("the search starts at offset %d, want 1", first.offset)
		}
	})
}

func TestCheckedLaneKeepsItsPartitionsTrusted(t *testing.T) {
	withLostPartition(t, promotedTimeline, func(x *topicSite, c *txnClient) {
		c.change((*txn.Update).MarkChecked)
		x.start().wantCommittedOffset(Latest, 4) // a search would have found offset 1
	})
}

// A restored disk snapshot looks like a restart, which causes no search.
func TestLateEvidenceStartsTheSearchForALostPartition(t *testing.T) {
	withLostPartition(t, primaryTimeline, func(x *topicSite, c *txnClient) {
		ctx := x.T.Context()
		sitetest.Must(txn.Sweep(ctx, x.Cat))(x.T)
		w := x.start()
		w.wantCommittedOffset(Latest, 4)
		x.Must(lostcommits.Report(ctx, x.Cat, "another shard lacks rows"))
		server := sitetest.Must(lostcommits.Current(ctx, x.Cat))(x.T)
		c.change(func(u *txn.Update) { u.NoteEvidence(server) })
		time.Sleep(outcomeAge)
		w.wantCommittedOffset(Latest, 1)
	})
}

func TestLagIsEstimatedWhileAPartitionMayBeLost(t *testing.T) {
	withLostPartition(t, promotedTimeline, func(x *topicSite, _ *txnClient) {
		ctx, at := x.T.Context(), streamops.Place{Next: segment.Pos{Epoch: 1, Seq: 1}}
		var backlogs streamops.Backlogs
		backlogs.Add(orders0Stream, at)
		measurement := sitetest.Must(x.start().broker.NewMeasurement(ctx, streamops.ReadNever))(x.T)
		x.Must(measurement.Measure(ctx, backlogs.List))
		if lag := backlogs.List[0].Lags[at]; !lag.Estimated {
			x.T.Errorf("got %+v, want an estimate", lag)
		}
	})
}
