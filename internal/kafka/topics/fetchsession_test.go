package topics

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
)

// sessionClient follows every partition of a new topic.
type sessionClient struct {
	*topicWriter
	req      FetchRequest
	examined int // by the last fetch
}

func (w *topicWriter) follow(partitions int32) *sessionClient {
	w.create("orders", partitions)
	time.Sleep(2 * topicsPoll)
	c := &sessionClient{topicWriter: w, req: FetchRequest{Session: NewFetchSession(false), MinBytes: 1, MaxBytes: 1 << 20, Emit: func(int, *topic.Record) {}}}
	w.x.T.Cleanup(c.req.Session.Close)
	for i := range partitions {
		c.req.Session.Set(FetchKey{Partition: Partition{"orders", i}}, 0, 1<<20)
	}
	if got := c.next(); len(got) != int(partitions) {
		w.x.T.Fatalf("the first response has %d partitions", len(got))
	}
	return c
}

// next returns a response, and advances the offsets.
func (c *sessionClient) next() map[int32]Fetched {
	s, sent := c.req.Session, map[int32]Fetched{}
	results := c.Fetch(c.x.Counted(), c.req)
	s.Respond(results, func(i int, key FetchKey) { sent[key.Index] = results[i] })
	for i, f := range sent {
		if key := (FetchKey{Partition: Partition{"orders", i}}); f.Count > 0 {
			s.Set(key, s.entries[key].from+int64(f.Count), 1<<20)
		}
	}
	c.examined = len(results)
	return sent
}

func TestSessionSkipsIdlePartitions(t *testing.T) {
	for _, n := range []int32{10, 100} {
		inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
			c := x.start().follow(n)
			x.Queries.Store(0)
			for i := range int32(10) {
				write := func() { c.Write(ordersStream(i), localtier.AckShared, 1, 10) }
				if c.req.MaxWait = time.Duration(i%2) * time.Minute; c.req.MaxWait == 0 {
					write()
				} else {
					time.AfterFunc(time.Second, write)
				}
				if got := c.next(); len(got) != 1 || got[i].Count != 1 || c.examined > 2 || x.Queries.Load() != 0 {
					t.Fatalf("record %d: %+v from %d of %d partitions, after %d queries", i, got, c.examined, n, x.Queries.Load())
				}
			}
			for range 15 {
				if got := c.next(); len(got) != 0 || x.Queries.Load() != 0 {
					t.Fatalf("while idle: %+v after %d queries", got, x.Queries.Load())
				}
			}
		})
	}
}

func TestSessionRotatesPartitions(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		c := x.start().follow(3)
		c.upload(3, 5)
		c.req.MaxBytes = 1
		for i := range int32(15) {
			if got := c.next(); got[i%3].Count != 1 {
				t.Fatalf("fetch %d: %+v", i, got)
			}
		}
	})
}

func TestSessionReportsChangesOfIdlePartitions(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		c := x.start().follow(2)
		c.upload(1, 3)
		c.next()
		c.next()
		sitetest.Must(c.DeleteRecords(t.Context(), orders0, 2))(t)
		if got := c.next(); len(got) != 1 || got[0].Start != 2 {
			t.Errorf("after DeleteRecords: %+v", got)
		}
		x.Must(c.DeleteTopic(t.Context(), "orders"))
		x.Want(c.next()[1].Err, ErrNoTopic)
		c.create("orders", 2)
		if got := c.next(); len(got) != 2 || !isOffsetRange(got[0].Err) || got[1].Err != nil {
			t.Errorf("in the next topic: %+v", got)
		}
		c.req.Session.Forget(FetchKey{Partition: orders0})
		if c.upload(2, 1); len(c.next()) != 1 {
			t.Error("a forgotten partition is in the response, or the other is not")
		}
		time.Sleep(2 * topicsPoll)
		c.next()
		x.start()
		for c.Log.Ready() == nil {
			time.Sleep(time.Second)
		}
		c.req.Session.swept = time.Now()
		if got := c.next(); !chainread.LogStopped(got[1].Err) {
			t.Errorf("after a takeover: %+v", got)
		}
	})
}

// limitedLater lets the token "root" do everything, and any other only view a team's streams.
type limitedLater struct{ sitetest.TeamToken }

func (l limitedLater) Authorize(token, scope string) (access.Rights, error) {
	if token == "root" {
		return access.Rights{}, nil
	}
	return l.TeamToken.Authorize(token, scope)
}

func TestSessionChecksRightsInEveryFetch(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.tokens = limitedLater{access.View}
		c := x.start().follow(2)
		c.Session, c.req.MaxWait = c.as(broker.Caller{Token: "team"}), time.Minute
		time.AfterFunc(time.Second, func() { c.Write(orders0Stream, localtier.AckShared, 1, 10) })
		x.Want(c.next()[0].Err, access.ErrLimited)
		c.upload(2, 1)
		x.Want(c.next()[1].Err, access.ErrLimited)
	})
}
