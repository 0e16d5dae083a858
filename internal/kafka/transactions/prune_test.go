package transactions

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

func (c *writer) count(q ListQuery) (n int) {
	c.w.Must(c.List(c.w.Counted(), q, func(txn.Producer) error {
		n++
		return nil
	}))
	return n
}

// initSeries starts numbered producers in the lane of "a", with some of the catalog's time between them.
func (c *writer) initSeries(series string, n int, every time.Duration) (all []txn.Identity) {
	for i := 0; len(all) < n; i++ {
		if id := fmt.Sprint(series, "-", i); txn.LaneOf(id) == txn.LaneOf("a") {
			c.w.ahead.Add(int64(every))
			all = append(all, c.init(id))
		}
	}
	return all
}

// checkpoints commits once with each ID, as a task of Flink's sink does.
func (c *writer) checkpoints(series string, n int) []txn.Identity {
	all := c.initSeries(series, n, 0)
	for _, p := range all {
		c.w.ahead.Add(int64(2 * time.Minute))
		c.w.Must(errors.Join(c.addFirst(p, "t", 1), c.commit(p)))
	}
	return all
}

func TestFinishedIDsOfASeriesArePruned(t *testing.T) {
	for _, n := range []int{100, 1000} {
		inWorld(t, func(w *world, c *writer) {
			idle := append(c.initSeries("started-together-1", 70, 0), c.initSeries("tenant", 70, 2*time.Minute)...)
			stopped, flood := c.checkpoints("job1-0", 3), c.checkpoints("job2-0", n)
			w.Must(c.expire(w.T.Context()))
			equal(w, w.records(txn.ProducerKeys), len(idle)+len(stopped)+keepOfSeries)
			equal(w, w.records(txn.SeriesKeys), 1)

			c = c.connect("")
			w.Must(errors.Join(c.commit(stopped[2]), c.commit(flood[n-keepOfSeries])))
			w.wantMerelyFenced(c.commit(flood[0]))
			c.init(flood[0].ID) // by a job that has restored an even older savepoint
			w.wantMerelyFenced(c.commit(flood[0]))
			w.Want(c.commit(txn.Identity{ID: flood[n-1].ID}), txn.ErrProducerID)
			c.begin(idle[0])

			w.ahead.Add(int64(IDRetention + time.Hour))
			w.Must(c.expire(w.T.Context()))
			equal(w, w.records(txn.ProducerKeys), 1)
			equal(w, w.records(txn.SeriesKeys), 0)
		})
	}
}

func TestPruningKeepsOpenAbortedAndReusedIDs(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		all := c.initSeries("job-0", keepOfSeries+4, 0)
		for _, p := range all[:4] {
			c.begin(p)
		}
		w.Must(errors.Join(c.abort(all[1]), c.commit(all[2]), c.addFirst(all[2], "t", 1), c.commit(all[2]), c.commit(all[3])))
		w.ahead.Add(int64(2 * pruneAfter))
		for _, p := range all[4:] {
			w.Must(errors.Join(c.addFirst(p, "t", 1), c.commit(p)))
		}
		other := New(c.broker, c.topics, c.groups)
		other.used.Store(true)
		w.Must(other.expire(w.T.Context()))
		equal(w, w.records(txn.ProducerKeys), len(all)-1)
		w.wantMerelyFenced(c.commit(all[3])) // this coordinator has it in its cache
		equal(w, w.hasEvidence(), false)
		w.Must(c.commit(all[0]))
	})
}

func TestCachesAndListsDoNotGrowWithFinishedIDs(t *testing.T) {
	for _, n := range []int{maxKnown + 1, 10 * maxKnown} {
		inWorld(t, func(w *world, c *writer) {
			p, l := c.init("a"), &c.lanes[txn.LaneOf("a")]
			for range 2 {
				w.Must(errors.Join(c.addFirst(p, "t", 1), c.commit(p)))
			}
			c.initSeries("job-0", n, 0)
			w.PutsFail.Store(true)
			equal(w, c.shrinkCaches(w.T.Context()) != nil, true)
			equal(w, len(l.known), n+1)
			w.PutsFail.Store(false)
			c.runFor(time.Minute)
			equal(w, len(l.known), maxKnown/2)
			c.begin(p) // on its old connection
			w.Queries.Store(0)
			equal(w, c.count(ListQuery{OnlyOpen: true}), 1)
			equal(w, w.Queries.Load(), 2)

			for i := range 2 * n {
				c.rememberSender(senderKey{id: fmt.Sprint(i)}, sender{})
			}
			equal(w, len(c.senders) <= maxSenders, true)
		})
	}
}

func TestFullCacheKeepsTheEvidenceOfALoss(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		standby := w.db.Snapshot()
		w.Must(errors.Join(c.addFirst(p, "t", 1), c.commit(p)))
		c.initSeries("job-0", maxKnown, 0)
		w.promote(standby)
		w.Must(c.shrinkCaches(w.T.Context()))
		w.Want(c.commit(p), txn.ErrLost)
	})
}
