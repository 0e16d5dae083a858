package topics

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func startWithOrders(x *sitetest.Site) *topicWriter {
	w := (&topicSite{Site: x}).start()
	w.create("orders", 1)
	w.Write(orders0Stream, localtier.AckShared, 3, 10)
	time.Sleep(2 * topicsPoll)
	return w
}

func (w *topicWriter) fetchOfOrders(committed bool) *fetch {
	req := &FetchRequest{MaxBytes: 1 << 20, Committed: committed, Partitions: []FetchPartition{{orders0, 0, 1 << 20}}}
	req.Emit = func(int, *topic.Record) {}
	f := &fetch{Session: w.For(w.caller), req: req, set: sessionOf(req), began: time.Now()}
	w.x.T.Cleanup(f.set.Close)
	f.openAll(w.x.T.Context())
	w.x.Must(f.parts[0].Err)
	return f
}

func TestTimeLimitOfATopicsDeletion(t *testing.T) {
	sitetest.CheckLimit(t, 2, limittest.Limit{Usual: 8 * time.Second, Trips: 16, Margin: 2 * time.Second}, func(x *sitetest.Site, c *limittest.Case) bool {
		site := &topicSite{Site: x}
		w, other := site.start(0), site.start(1)
		w.create("orders", 8)
		other.Kill()
		result := make(chan error, 1)
		go func() { result <- w.DeleteTopic(x.T.Context(), "orders") }()
		time.Sleep(c.Takes)
		site.start(1)
		err := <-result
		if err != nil {
			x.Want(err, ErrTopicDeleting)
		}
		return err == nil
	})
}

func TestTimeLimitOfALookupOfTopics(t *testing.T) {
	for name, usual := range map[string]time.Duration{"orders": 2 * time.Second, "uncached": 5 * time.Second} {
		sitetest.CheckLimit(t, 1, limittest.Limit{Usual: usual, Trips: 16}, func(x *sitetest.Site, c *limittest.Case) bool {
			w := startWithOrders(x)
			c.Stall()
			d, err := w.directoryFor(x.T.Context(), MetadataQuery{Topics: []string{name}})
			if err != nil && !d.ByName["orders"].exists() {
				x.T.Errorf("no cached listing after %v", err)
			}
			return err == nil
		})
	}
}

func TestTimeLimitOfALookupOfLeaders(t *testing.T) {
	sitetest.CheckLimit(t, 1, limittest.Limit{Usual: 2 * time.Second, Trips: 16}, func(x *sitetest.Site, c *limittest.Case) bool {
		w := startWithOrders(x)
		w.leaders.Store(nil)
		c.Stall()
		return len(w.otherLeaders(x.T.Context())) == 1
	})
}

func TestTimeLimitOfACheckOfTransactions(t *testing.T) {
	sitetest.CheckLimit(t, 1, limittest.Limit{Usual: 5 * time.Second, Trips: 16}, func(x *sitetest.Site, c *limittest.Case) bool {
		f := startWithOrders(x).fetchOfOrders(true)
		c.Stall()
		return f.recentOutcomes(x.T.Context(), time.Nanosecond) == nil
	})
}

func TestTimeLimitOfACheckForDeletedRowsOnDisk(t *testing.T) {
	sitetest.CheckLimit(t, 1, limittest.Limit{Usual: 500 * time.Millisecond, Trips: 16}, func(x *sitetest.Site, c *limittest.Case) bool {
		f := startWithOrders(x).fetchOfOrders(false)
		c.Stall()
		f.checkLive(x.T.Context(), f.parts[0], segment.Pos{Epoch: 1, Seq: 1})
		return !f.unchecked
	})
}

func TestTimeLimitOfACheckForDeletedRowsInDownloads(t *testing.T) {
	sitetest.CheckLimit(t, 1, limittest.Limit{Usual: 2 * time.Second, Trips: 16}, func(x *sitetest.Site, c *limittest.Case) bool {
		f := startWithOrders(x).fetchOfOrders(false)
		x.Must(f.prefetchChecks.Acquire(x.T.Context(), 1)) // another fetch's query
		time.AfterFunc(c.Takes, func() { f.prefetchChecks.Release(1) })
		f.checkPrefetches(x.T.Context(), f.parts[0], prefetchView{of: &prefetch{}})
		return !f.unchecked
	})
}

func TestTimeLimitOfAPartitionsRead(t *testing.T) {
	sitetest.CheckLimit(t, 1, limittest.Limit{Usual: 30 * time.Second, Trips: 16}, func(x *sitetest.Site, c *limittest.Case) bool {
		startWithOrders(x).Stop()
		f := (&topicSite{Site: x}).start().fetchOfOrders(false)
		c.Stall()
		f.parts[0].limit = 1 << 20 // as a round would set it
		read := f.startRead(x.T.Context(), f.parts[0], false, false)
		<-read.done
		return read.err == nil && read.Count == 3
	})
}

func TestTimeLimitOfTheSearchForAnEnd(t *testing.T) {
	sitetest.CheckLimit(t, 1, limittest.Limit{Usual: 30 * time.Second, Trips: 16}, func(x *sitetest.Site, c *limittest.Case) bool {
		w := (&topicSite{Site: x}).start()
		w.create("orders", 1) // after the start, which may preload the ends of existing topics
		p := sitetest.Must(w.openPartition(x.T.Context(), toRead, orders0))(x.T)
		c.Stall()
		search := w.searchEnd(p)
		<-search.done
		return search.err == nil
	})
}

func TestTimeLimitOfMarkingTopics(t *testing.T) {
	sitetest.CheckLimit(t, 1, limittest.Limit{Usual: time.Minute, Trips: 16}, func(x *sitetest.Site, c *limittest.Case) bool {
		w := startWithOrders(x)
		c.Stall()
		err := w.DeleteTopic(x.T.Context(), "orders")
		if err == nil || errors.Is(err, ErrTopicDeleting) {
			return true
		}
		x.Want(err, catalog.ErrUnavailable)
		x.Must(w.DeleteTopic(x.T.Context(), "orders"))
		return false
	})
}

func TestTimeLimitOfABackgroundTask(t *testing.T) {
	sitetest.CheckLimit(t, 1, limittest.Limit{Usual: time.Minute, Trips: 16}, func(x *sitetest.Site, c *limittest.Case) bool {
		w := (&topicSite{Site: x}).start()
		ctx, stop := context.WithCancel(x.T.Context())
		defer stop()
		attempts, done := 0, time.Now().Add(c.Takes)
		w.repeat(ctx, time.Second, "wait", func(ctx context.Context) error {
			attempts++
			err := wakeup.Sleep(ctx, time.Until(done))
			if err == nil {
				stop()
			}
			return err
		})
		return attempts == 1
	})
}

func TestTimeLimitOfAProducesWaitForItsEnd(t *testing.T) {
	sitetest.CheckLimit(t, 1, limittest.Limit{Usual: 5 * time.Second}, func(x *sitetest.Site, c *limittest.Case) bool {
		w := (&topicSite{Site: x}).start()
		w.create("orders", 1)
		p := sitetest.Must(w.openPartition(x.T.Context(), toRead, orders0))(x.T)
		c.Stall()
		err := w.For(w.caller).awaitEnd(x.T.Context(), p)
		if err != nil {
			x.Want(err, broker.ErrBusy)
		}
		time.Sleep(time.Second)
		if !p.endLoaded() {
			x.T.Error("the search did not continue")
		}
		return err == nil
	})
}
