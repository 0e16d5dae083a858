package kafka

import (
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/kafka/relay"
	"github.com/strandline/strandline/internal/server/memlimit"
)

// fromAnotherZone returns an address whose connections reach s over hops that use a bucket.
func (s *testServer) fromAnotherZone(t *testing.T, window time.Duration) (_ *testServer, entry *relay.Links) {
	bucket, ctx := memstore.New(memstore.Options{}), t.Context()
	links := func(zone string) *relay.Links {
		return relay.NewLinks(relay.LinkOptions{Zone: zone, Memory: memlimit.NewPool(64 << 20), Window: window, Bucket: bucket})
	}
	entry, owner := links("a"), links("b")
	clients, hops := testport.Listen(t), testport.Listen(t)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		_ = s.accept(ctx, hops, patience, func(c *conn) {
			c.useLink(owner.Accept(c.socket, relay.Peer{Zone: "a", Pointers: true}))
			c.serveDirect()
		})
	})
	running.Go(func() {
		_ = s.accept(ctx, clients, patience, func(c *conn) {
			c.anonymous.Stop()
			_ = entry.Carry(ctx, ctx, c.socket, must(net.Dial("tcp", hops.Addr().String())), relay.Peer{Zone: "b", Pointers: true})
		})
	})
	return &testServer{Server: s.Server, address: clients.Addr().String()}, entry
}

func TestAWokenFetchTakesOneTripThroughTheBucket(t *testing.T) {
	t.Parallel()
	remote, entry := startServer(t, testOptions{}).fromAnotherZone(t, 100*time.Millisecond)
	producer, consumer := remote.dial(t), remote.dial(t)
	eventually(t, "both hops have answered their first receipt", func() bool {
		return entry.Stats().Bytes[relay.RouteCrossZone].Requests == 2*17
	})
	producer.createTopic("t")
	consumer.fetch(fetchOf("t", 0, 0))
	waiting := fetchOf("t", 0, patience)
	consumer.send(waiting)
	records := slices.Repeat([]kmsg.Record{{Value: make([]byte, 1000)}}, 400)
	if got := producer.produce(produceOf("t", -1, batchOf(nil, records...))); got.ErrorCode != codeNone {
		t.Fatalf("produce: error %d", got.ErrorCode)
	}
	got := recordsOf(t, receive[*kmsg.FetchResponse](consumer, waiting).Topics[0].Partitions[0].RecordBatches)
	if stats := entry.Stats(); len(got) != len(records) || stats.Uploads != 1 || stats.Downloads == 0 {
		t.Fatalf("fetched %d records, with %+v", len(got), stats)
	}
}

func TestRelayedFetchIsReadWhenItsWindowEnds(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	for name, c := range map[string]lateChange{
		"append":              {},
		"delete":              {deletes: true},
		"append after a wait": {woken: true},
		"delete after a wait": {woken: true, deletes: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t, testOptions{})
			writer := s.dial(t)
			writer.createTopic("bulk")
			writer.produce(produceOf("bulk", -1, batchOf(nil, kmsg.Record{Value: make([]byte, 900_000)})))
			// On a busy machine, the change can miss a short window.
			for window := 200 * time.Millisecond; window < 10*time.Second; window *= 2 {
				remote, _ := s.fromAnotherZone(t, window)
				if c.isFetched(writer, remote.dial(t), window) {
					return
				}
			}
			t.Error("no response reflected a change during its window")
		})
	}
}

// lateChange changes a partition while a fetch session's response with its first record waits for a window.
type lateChange struct {
	woken   bool // the Fetch arrives before the first record
	deletes bool // otherwise it appends
}

func (c lateChange) isFetched(writer, consumer *testClient, window time.Duration) bool {
	name := fmt.Sprint("t", window.Milliseconds())
	writer.createTopic(name)
	record := produceOf(name, -1, batchOf(nil, kmsg.Record{Value: make([]byte, 2000)}))
	if !c.woken {
		writer.produce(record)
	}
	for range 5 { // responses wait only while there is enough traffic
		consumer.fetch(fetchOf("bulk", 0, 0))
	}
	req := fetchOf(name, 0, patience)
	req.SessionEpoch = newSessionEpoch
	consumer.send(req)
	if c.woken {
		time.Sleep(2 * window)
		writer.produce(record)
	}
	time.Sleep(window / 4)
	if c.deletes {
		roundTrip[*kmsg.DeleteRecordsResponse](writer, &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}}},
		}})
	} else {
		writer.produce(record)
	}
	got := receive[*kmsg.FetchResponse](consumer, req).Topics[0].Partitions[0]
	records := recordsOf(consumer.t, got.RecordBatches)
	if c.deletes {
		return got.ErrorCode == codeOffsetOutOfRange && len(records) == 0
	}
	return len(records) == 2 && records[0].OffsetDelta == 0 && records[1].OffsetDelta == 1
}

func TestFetchesOfOneWindowTakeTurnsWithMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		links := relay.NewLinks(relay.LinkOptions{Zone: "a", Memory: memlimit.NewPool(0), Window: time.Second})
		hop, _ := net.Pipe()
		relayed := &conn{link: links.Accept(hop, relay.Peer{Zone: "b"})}
		defer func() { _ = relayed.link.Close() }()
		responses := newBudget(5, nil)
		var reads sync.WaitGroup
		for i := range 20 {
			reads.Go(func() {
				c := &call{conn: relayed}
				if !c.reserveRead(responses, 1) {
					t.Errorf("fetch %d was cut", i)
				}
				time.Sleep(2 * time.Millisecond)
				c.held.release()
			})
		}
		reads.Wait()
		if (&call{conn: relayed}).reserveRead(responses, 6) {
			t.Error("a fetch exceeded the budget")
		}
	})
}
