package transactions

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func runAll(d time.Duration, writers ...*writer) {
	var running sync.WaitGroup
	for _, c := range writers {
		running.Go(func() { c.runFor(d) })
	}
	running.Wait()
}

func groupIn(shard segment.Shard) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("g", i); segment.ShardOf(name, 2) == shard {
			return name
		}
	}
}

func (c *writer) produce(p txn.Identity) error {
	pending, err := c.topics.For(c.caller).Produce(c.w.T.Context(), topics.Produce{Topic: "t", TransactionalID: p.ID, Batch: topic.Batch{
		Records: []topic.Record{{Time: time.Now().UnixNano()}}, Producer: &topic.Producer{ID: p.ProducerID, Epoch: p.Epoch},
	}})
	if err != nil {
		return err
	}
	return sitetest.ErrOf(pending.Wait(c.w.T.Context()))
}

func TestTimeoutWaitsForItsShards(t *testing.T) {
	withTwoWriters(t, func(w *world, c, leader *writer, own, other segment.Shard) {
		ids := neighbours(3)
		p, consumes := c.init("a"), c.init(ids[0])
		c.beginIn(p, other)
		w.Must(c.AddOffsets(w.T.Context(), consumes, groupIn(other)))
		abandoned, unaffected := c.beginIn(c.init(ids[1]), other), c.beginIn(c.init(ids[2]), own)
		runAll(40*time.Second, c, leader)
		leader.process.Kill()
		c.runFor(25 * time.Second)
		w.wantOutcome(unaffected, txn.Aborted)
		c.runFor(time.Minute)
		leader = w.start(other)
		runAll(15*time.Second, c, leader)
		w.Must(c.commit(p))
		w.Must(c.commit(consumes))
		runAll(15*time.Second, c, leader)
		w.wantOutcome(abandoned, txn.Aborted)
	})
}

func TestLeaseCountsForAWriterThatMakesNoReport(t *testing.T) {
	withTwoWriters(t, func(w *world, c, leader *writer, _, other segment.Shard) {
		n := c.beginIn(c.init("a"), other)
		c.runFor(62 * time.Second)
		w.wantOutcome(n, txn.Aborted)
		n = c.beginIn(c.init("a"), other)
		leader.process.Stop()
		c.runFor(62 * time.Second)
		w.wantOutcome(n, txn.Open)
	})
}

func TestTimeoutWaitsUntilANewOwnerListens(t *testing.T) {
	effort.Long(t)
	withTwoWriters(t, func(w *world, c, leader *writer, _, other segment.Shard) {
		p := c.init("a")
		w.Must(c.AddOffsets(w.T.Context(), p, groupIn(other)))
		abandoned := c.beginIn(c.init(neighbours(1)[0]), other)
		runAll(5*time.Second, c, leader)
		leader.process.Kill()
		// Like an owner that is still opening the shard, this one only renews its lease.
		w.Start(func(*node.Node, *localtier.Writer, catalog.Topology) []sitetest.Task { return nil }, other)
		c.runFor(90 * time.Second)
		w.Must(c.commit(p))
		w.wantOutcome(abandoned, txn.Open)
		time.Sleep(txn.UnservedGrace)
		c.runFor(65 * time.Second)
		w.wantOutcome(abandoned, txn.Aborted)
	})
}

func TestLeaseDoesNotCountDuringATakeover(t *testing.T) {
	withTwoWriters(t, func(w *world, c, leader *writer, _, other segment.Shard) {
		n := c.beginIn(c.init("a"), other)
		c.runFor(58 * time.Second)
		chain := segment.Chain{Epoch: c.caller.Epoch(), Shard: other}
		claim := assign.Claim{Member: "next", Term: leader.broker.LogOf(chain).Term() + 1, Preempts: true}
		sitetest.Must(w.db.UpdateState(w.T.Context(), claim.Put(chain)))(w.T)
		c.runFor(10 * time.Second)
		w.wantOutcome(n, txn.Open)
	})
}

func TestTimeoutsDuringABucketOutage(t *testing.T) {
	for name, test := range map[string]struct {
		mirror  bool
		request func(*writer, txn.Identity) error
		idle    txn.Outcome
	}{
		"a batch waits":  {false, (*writer).produce, txn.Open},
		"a commit waits": {false, (*writer).commit, txn.Open},
		"only the first offsets wait with mirroring": {true, func(c *writer, p txn.Identity) error { return c.send(p, offsetAt(0, 1)) }, txn.Aborted},
	} {
		t.Run(name, func(t *testing.T) {
			inWorldWith(t, test.mirror, func(w *world, c *writer) {
				p := c.init("a")
				c.begin(p)
				idle := c.begin(c.init("b"))
				c.runFor(30 * time.Second)
				w.PutsFail.Store(true)
				var client sync.WaitGroup
				client.Go(func() {
					for try := 0; try < 200 && test.request(c, p) != nil; try++ {
						time.Sleep(time.Second)
					}
				})
				c.runFor(90 * time.Second)
				w.PutsFail.Store(false)
				client.Wait()
				w.wantOutcome(idle, test.idle)
				w.Must(c.commit(p))
				c.runFor(40 * time.Second)
				w.wantOutcome(idle, txn.Aborted)
			})
		})
	}
}

func TestWaitingTransactionDelaysNoDelete(t *testing.T) {
	inWorldWith(t, false, func(w *world, c *writer) {
		p := c.init("a")
		n := c.begin(p)
		w.Must(c.produce(p))
		c.process.Write("topics/t/0", localtier.AckShared, 3, 1)
		plan := sitetest.Must(w.db.Plan(w.T.Context(), catalog.PlanRequest{Stream: "topics/t/0", Limit: 10}))(w.T)
		equal(w, len(plan.Refs), 2)
		w.Must(c.topics.For(c.caller).DeleteTopic(w.T.Context(), "t"))
		c.process.Stop()
		w.Audit()
		w.wantOutcome(n, txn.Open)
		for _, ref := range plan.Refs {
			equal(w, len(w.Bucket.Dump()[ref.Key]), 0)
		}
	})
}
