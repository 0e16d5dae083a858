package groups

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/objstore"
)

// newConsumer returns the request with which a member subscribes to all topics.
func newConsumer(id string) *membership.Beat {
	return &membership.Beat{Identity: membership.Identity{MemberID: id}, RebalanceTimeout: new(time.Minute), Pattern: new(".*"), Owned: membership.Partitions{}}
}

// consume sends a heartbeat, applies the response, and returns the member's empty commit.
func (c *testCoordinator) consume(b *membership.Beat, partitions int) Commit {
	c.w.t.Helper()
	reply, err := c.Beat(c.w.ctx, "g", *b)
	if err != nil || len(reply.Assigned) != partitions {
		c.w.t.Fatalf("got %d partitions, want %d: %v", len(reply.Assigned), partitions, err)
	}
	b.Epoch, b.Owned = reply.Epoch, reply.Assigned
	return Commit{Identity: b.Identity, Generation: b.Epoch}
}

func TestSteadyBeatsNeedNoCatalog(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
		a := newConsumer("a")
		member := c.consume(a, 600)
		before := c.calls.reads.Load() + c.calls.writes.Load()
		for range 20 {
			time.Sleep(membership.BeatInterval)
			c.consume(a, 600)
		}
		if n := c.calls.reads.Load() + c.calls.writes.Load() - before; n != 0 {
			t.Errorf("heartbeats made %d requests", n)
		}
		w.want(c.commit(member, "t", 1), nil)
		w.want(c.DeleteGroup(w.ctx, "g"), ErrGroupNotEmpty)
		results, err := c.DeleteOffsets(w.ctx, "g", []topics.Partition{{Topic: "t"}})
		w.want(errors.Join(append(results, err)...), ErrGroupSubscribed)
		if head, err := c.readHead(w.ctx, "g"); err != nil || head.Members != 1 {
			t.Errorf("lag would be listed with %+v, %v", head, err)
		}
	})
}

func TestStoredConsumers(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
		w.put(topic.TopicKeys+"wide", `{"id":"wide","partitions":10000}`)
		a := newConsumer("a")
		for _, step := range []struct {
			pattern    string
			partitions int
		}{{"t", 300}, {"t|wide", 10_300}} {
			a.Pattern = &step.pattern
			c.consume(a, step.partitions)
			var released struct{ Members []json.RawMessage }
			if json.Unmarshal(w.records(groupMembersPrefix)[0].Value, &released) == nil && len(released.Members) > 0 {
				t.Error("release 0.3.0 would take the members for classic ones")
			}
			c = w.takeOver()
			if epoch := a.Epoch; c.consume(a, step.partitions).Generation != epoch {
				t.Error("the takeover caused a rebalance")
			}
		}
	})
}

func TestPatternsStayWithinTheToken(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, root *testCoordinator) {
		team, a := &testCoordinator{Session: root.as(broker.Caller{Token: "team"}), w: w}, newConsumer("a")
		w.createTopic("tt", "other")
		team.consume(a, 300)
		for _, b := range []*membership.Beat{newConsumer("a"), newConsumer("b"), {Identity: a.Identity, Epoch: membership.LeaveEpoch}} {
			w.want(sitetest.ErrOf(root.as(broker.Caller{Token: "only u"}).Beat(w.ctx, "g", *b)), access.ErrLimited)
		}
		a.Topics = []string{"u"}
		w.want(sitetest.ErrOf(team.Beat(w.ctx, "g", *a)), ErrTopicForbidden)
	})
}

func TestConsumersOnRealWriters(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w, a := startWriter(x), newConsumer("a")
		w.consume(a, 0)
		w.create("t")
		time.Sleep(2 * time.Second)
		member := w.consume(a, 1)
		w.Stop()
		x.Reshard(3)
		w = startWriter(x)
		x.Must(w.commit(member, "t", 5))

		w.Kill()
		x.Rebuild(false)
		w = startWriter(x)
		x.Want(sitetest.ErrOf(w.Beat(t.Context(), "g", *a)), membership.ErrUnknownMember)
		member = w.consume(newConsumer("a"), 1)
		w.wantOffset("t", 5)

		w.recreate(x)
		x.Want(w.commit(member, "t", 6), membership.ErrUnknownMember)
		x.Must(w.commit(w.consume(newConsumer("a"), 1), "t", 1))
	})
}

func TestAssignmentsFollowTheWritersZone(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w, far, near := startWriter(x), newConsumer("far"), newConsumer("near")
		far.Rack, near.Rack = "b", "a"
		w.create("t")
		before := w.consume(far, 1).Generation
		x.Must(w.topics.Enable(t.Context(), topics.Options{Advertise: "broker.invalid:9092", Zone: "a"}))
		time.Sleep(racksEvery + 2*watchEvery)
		if w.consume(far, 1).Generation == before || w.cluster().Rack("t", 0) != "a" {
			t.Error("the group has not noticed the zone")
		}
		w.consume(near, 0)
		w.consume(far, 0)
		w.consume(far, 0)
		w.consume(near, 1)
	})
}

func TestDeadMembersEndAfterARestart(t *testing.T) {
	sitetest.Run(t, 1, func(_ *testing.T, x *sitetest.Site) {
		w := startWriter(x)
		w.create("t")
		w.join(nil)
		w.Stop()
		w = startWriter(x)
		time.Sleep(joinRequest().SessionTimeout + 2*watchEvery)
		x.Must(w.commit(outsider, "t", 0))
	})
}

// stallingBucket calls a function before its next read.
type stallingBucket struct {
	objstore.Driver
	stall atomic.Pointer[func()]
}

func (b *stallingBucket) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	if stall := b.stall.Swap(nil); stall != nil {
		(*stall)()
	}
	return b.Driver.Get(ctx, key, r, ifMatch)
}

func TestStalledBucketDelaysOnlyFirstCommits(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
		member, first := c.consume(newConsumer("a"), 600), make(chan error, 1)
		w.want(c.commit(member, "t", 1), nil)
		w.bucket.stall.Store(new(func() { time.Sleep(time.Second) }))
		go func() { first <- c.commit(member, "u", 1) }()
		synctest.Wait()
		w.want(c.commit(member, "t", 2), nil)
		c.consume(newConsumer("b"), 0)
		c.wantOffset("u", -1)
		w.want(<-first, nil)
	})
}
