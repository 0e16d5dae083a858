package transactions

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
)

func TestStates(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		equal(w, p.Epoch, 0)
		w.Want(c.commit(p), txn.ErrState)
		w.Want(c.addFirst(p, "t", 101), ErrNotAttempted)
		w.Want(c.addFirst(p, "missing", 1), topics.ErrNoTopic)
		w.Want(c.abort(p), txn.ErrState)
		first := c.begin(p)
		equal(w, c.begin(p), first)
		w.Want(c.commit(txn.Identity{ID: "a", ProducerID: 1}), txn.ErrProducerID)
		w.wantOutcome(first, txn.Open)
		w.Must(errors.Join(c.commit(p), c.commit(p)))
		w.Want(c.abort(p), txn.ErrState)
		second := c.begin(p)
		w.Must(errors.Join(c.abort(p), c.abort(p)))
		w.Want(c.commit(p), txn.ErrState)
		third := c.begin(p)
		equal(w, c.init("a").Epoch, 2)
		w.Want(c.commit(p), txn.ErrFenced)
		w.Want(c.addFirst(p, "t", 1), txn.ErrFenced)
		w.wantOutcome(first, txn.Committed)
		w.wantOutcome(second, txn.Aborted)
		w.wantOutcome(third, txn.Aborted)
	})
}

func TestEpochs(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		bump := func(p txn.Identity) txn.Identity {
			next := sitetest.Must(c.tryInit(p))(w.T)
			equal(w, sitetest.Must(c.tryInit(p))(w.T), next)
			return next
		}
		p := c.init("a")
		n := c.begin(p)
		equal(w, bump(p).Epoch, 1)
		w.wantOutcome(n, txn.Aborted)
		c.init("a")
		w.Want(sitetest.ErrOf(c.tryInit(p)), txn.ErrFenced)
		for _, timesOut := range []bool{false, true} {
			c.edit("a", func(_ *txn.Head, p *txn.Producer) { p.Epoch = math.MaxInt16 - 1 })
			p = c.describe("a").Identity
			if n = c.begin(p); timesOut {
				sitetest.Must(txn.Abort(w.T.Context(), w.db, "a", n))(w.T)
			}
			equal(w, bump(p).Epoch, 0)
			w.wantMerelyFenced(c.commit(p))
			w.wantOutcome(n, txn.Aborted)
		}
	})
}

// runFor does the background work for a while.
func (c *writer) runFor(d time.Duration) {
	ctx, cancel := context.WithTimeout(c.w.Counted(), d+sweepEvery/2)
	defer cancel()
	c.Run(ctx)
}

func TestNothingChangesBeforeFirstUse(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		c.runFor(time.Minute)
		equal(w, w.Queries.Load(), 1)
		w.Want(c.commit(txn.Identity{ID: "a"}), txn.ErrProducerID)
		for _, from := range []txn.Identity{newProducer(""), newProducer("\xff"), newProducer(strings.Repeat("x", txn.MaxID+1)), {ID: "a", Epoch: -1}} {
			w.Want(sitetest.ErrOf(c.tryInit(from)), ErrID)
		}
		for _, timeout := range []time.Duration{0, txn.MaxTimeout + 1} {
			w.Want(sitetest.ErrOf(c.InitProducer(w.T.Context(), newProducer("a"), timeout)), ErrTimeout)
		}
		equal(w, w.records(statetable.Transactions)+w.records(statetable.RebuildTransactions), 0)
		c.init("a")
		equal(w, w.records(statetable.RebuildTransactions), 1)
	})
}

func TestTimeouts(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p, slow := c.init("a"), sitetest.Must(c.InitProducer(w.T.Context(), newProducer("b"), time.Hour))(w.T)
		n := c.begin(p)
		c.begin(slow)
		w.Must(c.send(p, offsetAt(0, 5)))
		c.runFor(59 * time.Second)
		w.wantOutcome(n, txn.Open)
		c.runFor(sweepEvery)
		w.wantOutcome(n, txn.Aborted)
		c.wantOffsets("[]", 0)
		w.Want(c.commit(p), txn.ErrFenced)
		equal(w, sitetest.Must(c.tryInit(p))(w.T).Epoch, 1)
		w.Must(c.commit(slow))
	})
}

func TestIdleIDsExpire(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		idle, busy := c.init("a"), neighbours(1)[0]
		for i, age := range []time.Duration{IDRetention - time.Minute, IDRetention + time.Minute} {
			w.ahead.Store(int64(age))
			c.init(busy) // the lane learns the time
			c.init(busy)
			w.Must(c.expire(w.T.Context()))
			equal(w, c.count(ListQuery{}), 2-i)
			equal(w, c.lanes[txn.LaneOf("a")].head.IDs, 2-i)
		}
		w.Want(c.addFirst(idle, "t", 1), txn.ErrProducerID)
		equal(w, sitetest.Must(c.tryInit(idle))(w.T).Epoch, 0)
	})
}

func TestLimits(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p, other := c.init("a"), c.init(neighbours(1)[0])
		for i := range txn.MaxGroups {
			w.Must(c.AddOffsets(w.T.Context(), p, strings.Repeat("g", i)))
		}
		w.Want(c.AddOffsets(w.T.Context(), p, "more"), ErrTooLarge)
		c.edit("a", func(h *txn.Head, _ *txn.Producer) {
			for h.IDs = 10_000_000; len(h.Open) < maxOpen; h.Next += txn.Lanes {
				h.Open = append(h.Open, txn.Running{Number: h.Next, Deadline: time.Now().Add(time.Hour)})
			}
		})
		c.init(neighbours(2)[1])
		w.Want(c.addFirst(other, "t", 1), broker.ErrBusy)
		w.Must(c.commit(p))
		c.begin(c.init(other.ID))
	})
}

func TestTokens(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		ctx, limited := w.T.Context(), c.connect("u")
		c.init("b")
		w.Want(sitetest.ErrOf(limited.tryInit(newProducer("b"))), ErrIDForbidden)
		w.Want(sitetest.ErrOf(limited.Describe(ctx, "b")), ErrIDForbidden)
		p := limited.init("a")
		equal(w, limited.count(ListQuery{}), 1)
		w.Want(limited.addFirst(p, "t", 1), access.ErrLimited)
		w.Want(limited.AddOffsets(ctx, p, "g"), access.ErrLimited)
		c.begin(p)
		equal(w, limited.describe("a").Partitions(), 0)
		w.Want(limited.commit(p), ErrIDForbidden)
		w.Want(sitetest.ErrOf(limited.tryInit(p)), ErrIDForbidden)
		w.Must(c.connect("t").commit(p))
	})
}

func TestLowerBoundStays(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		c.process.Write("topics/t/0", localtier.AckShared, 3, 1)
		time.Sleep(2 * keepBounds)
		last := sitetest.Must(w.db.Stream(w.T.Context(), "topics/t/0"))(w.T).Last
		c.begin(p)
		c.process.Write("topics/t/0", localtier.AckShared, 3, 1)
		time.Sleep(2 * keepBounds)
		w.Must(c.addFirst(p, "t", 2))
		equal(w, c.describe("a").Topics[0].After[0], last)
	})
}

func TestRoundTrips(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		w.Must(c.topics.For(c.caller).AddPartitions(w.T.Context(), "t", 10_000, false))
		p := c.init("a")
		w.Must(errors.Join(c.addFirst(p, "t", 10_000), c.send(p, offsetAt(0, 1)), c.send(p, offsetAt(0, 1)), c.commit(p)))
		w.Queries.Store(0)
		w.Gets.Store(0)
		costs := func(err error, want int64) {
			w.T.Helper()
			w.Must(err)
			equal(w, w.Queries.Swap(0), want)
		}
		for _, n := range []int32{1, 100, 10_000} {
			offsets := offsetAt(0, 1<<40)
			for i := int32(1); i < n; i++ {
				offsets.Offsets = append(offsets.Offsets, offsetAt(i, 1<<40).Offsets...)
			}
			costs(c.addFirst(p, "t", n), 2)
			costs(c.commit(p), 1)
			costs(c.send(p, offsets), 5)
			costs(c.commit(p), 3)
			equal(w, len(sitetest.Must(c.group().AllOffsets(w.T.Context(), "g"))(w.T)), int(n))
		}
		equal(w, w.Gets.Load(), 0)
	})
}

func TestRequestsShareAWrite(t *testing.T) { commitAtOnce(t, neighbours(5), 2*3) }

func TestLanesDoNotConflictInAGroup(t *testing.T) {
	commitAtOnce(t, []string{"a", "b", "c", "d", "e"}, 5*3)
}

func commitAtOnce(t *testing.T, ids []string, queries int64) {
	inWorld(t, func(w *world, c *writer) {
		var producers []txn.Identity
		for i, id := range ids {
			producers = append(producers, c.init(id))
			w.Must(c.send(producers[i], offsetAt(int32(i), int64(i))))
		}
		w.Queries.Store(0)
		w.QueryDelay.Store(int64(time.Millisecond))
		var running sync.WaitGroup
		results := make([]error, len(producers))
		for i, p := range producers {
			running.Go(func() { results[i] = c.commit(p) })
			time.Sleep(time.Microsecond)
		}
		running.Wait()
		w.Must(errors.Join(results...))
		equal(w, w.Queries.Load(), queries)
		c.wantOffsets("[0 1 2 3 4]", 0)
	})
}
