package kafka

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/server/memlimit"
)

// announce starts a request, and sends only some bytes of it after the key.
func (c *testClient) announce(key kmsg.Key, size, sent int) {
	c.t.Helper()
	c.sendBytes(append(binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint32(nil, uint32(size)), uint16(key)), make([]byte, sent)...))
}

func (s *testServer) awaitClosed(t *testing.T, reason closeReason, n int64) {
	t.Helper()
	eventually(t, "connections closed as "+string(reason), func() bool { return s.Stats().Closed[string(reason)] == n })
}

func TestAnnouncedRequestsDoNotBlockOthers(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{Options: Options{StallTimeout: time.Hour}})
	const stalled, sent = 20, 10_000
	for range stalled {
		s.dial(t).announce(kmsg.Produce, s.memory.maxProduceBytes, sent)
		s.dial(t).announce(kmsg.Metadata, s.memory.maxRequestBytes, sent)
	}
	eventually(t, "their bytes to be read", func() bool { return s.memory.arriving.used.Load() >= 2*stalled*sent })
	c := s.dial(t)
	c.createTopic("t")
	c.metadata(9, false, strings.Repeat("t", 2*smallRequestBytes))
	if p := c.produce(produceOf("t", 1, valueBatch(strings.Repeat("v", 1<<19)))); p.ErrorCode != codeNone {
		t.Errorf("%+v", p)
	}
	if used := s.memory.arriving.used.Load(); used > 4*2*stalled*(sent+2) {
		t.Errorf("the stalled requests hold %d bytes", used)
	}
}

func TestStalledRequestIsClosed(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{Options: Options{StallTimeout: 50 * time.Millisecond}})
	c := s.dial(t)
	c.announce(kmsg.Produce, 1<<20, 100)
	c.wantClosed()
	s.awaitClosed(t, closedSlow, 1)
}

func TestClientThatNeverReads(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{Options: Options{StallTimeout: 50 * time.Millisecond, Memory: memlimit.NewPool(4 << 20)}})
	// A pipe has no buffer, so the first response blocks.
	client, server := net.Pipe()
	defer func() { _ = client.Close() }()
	go func() {
		_, _ = client.Write(bytes.Repeat(frameOf(produceOf("missing", 1, valueBatch("v")), 1), 10_000))
	}()
	s.serveConn(t.Context(), t.Context(), server, s.stack.Transactions.Connect(), (*conn).serveDirect)
	if st := s.Stats(); st.Closed[string(closedSlow)] != 1 || st.PendingBytes != 0 || st.Requests["Produce"] > s.memory.produce.size/elementBytes {
		t.Errorf("%+v", st)
	}
}

// The requests of clients that have not authenticated have a budget and a time limit of their own.
func TestAnonymousClientsAreConfined(t *testing.T) {
	t.Parallel()
	_, entry := newToken("app", "read")
	tokens, _ := openTokens(t, entry)
	large := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: strings.Repeat("n", 30_000)}

	s := startServer(t, testOptions{tokens: tokens, Options: Options{AuthTimeout: patience}})
	held := must(s.memory.decoded.reserve(t.Context(), nil, s.memory.decoded.size))
	defer held.release()
	roundTrip[*kmsg.ApiVersionsResponse](s.dial(t), large)

	s = startServer(t, testOptions{tokens: tokens, Options: Options{AuthTimeout: 50 * time.Millisecond}})
	client, server := net.Pipe()
	defer func() { _ = client.Close() }()
	go func() { _, _ = client.Write(frameOf(large, 1)) }() // and never reads
	s.serveConn(t.Context(), t.Context(), server, s.stack.Transactions.Connect(), (*conn).serveDirect)
	s.awaitClosed(t, closedAuth, 1)

	s = startServer(t, testOptions{Options: Options{AuthTimeout: 50 * time.Millisecond, TLS: &tls.Config{MinVersion: tls.VersionTLS12}}})
	s.dial(t).wantClosed()
	s.awaitClosed(t, closedAuth, 1)
}

// The second batch would be stored, because its producer is unknown, and the retry of the first refused.
func TestFirstBatchOfAProducerIsNotOvertaken(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{})
	batch := func(sequence int32) *kmsg.ProduceRequest {
		return produceOf("t", 1, batchOf(func(b *kmsg.RecordBatch) { b.ProducerID, b.ProducerEpoch, b.FirstSequence = 1, 0, sequence }, kmsg.Record{}))
	}
	c := s.dial(t)
	if p := c.produce(batch(0)); p.ErrorCode != codeUnknownTopicOrPartition {
		t.Fatalf("%+v", p)
	}
	s.dial(t).createTopic("t")
	c.send(batch(1))
	c.wantClosed()
	c = s.dial(t)
	for sequence := range int32(2) {
		if p := c.produce(batch(sequence)); p.ErrorCode != codeNone || p.BaseOffset != int64(sequence) {
			t.Errorf("sequence %d: %+v", sequence, p)
		}
	}
}

// Requests of similar sizes share their buffers, as do the fetches of a consumer that is catching up.
func TestReusedBuffersKeepRecordsIntact(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{})
	c := s.dial(t)
	c.createTopic("a")
	c.createTopic("b")
	const records = 12
	value := func(name string, i int) string { return strings.Repeat(name+string(rune('A'+i)), 100_000+i) }
	s.uploads.closed.Store(true)
	for i := range records {
		c.send(produceOf("a", -1, valueBatch(value("a", i))))
		c.send(produceOf("b", -1, valueBatch(value("b", i))))
	}
	s.uploads.closed.Store(false)
	for range 2 * records {
		receive[*kmsg.ProduceResponse](c, produceOf("", -1, nil))
	}
	for next := [2]int{}; next != [2]int{records, records}; {
		req := fetchOf("a", int64(next[0]), patience)
		req.Topics = append(req.Topics, fetchOf("b", int64(next[1]), 0).Topics...)
		for i, topic := range roundTrip[*kmsg.FetchResponse](c, req).Topics {
			wantGroupCode(t, "a fetch", topic.Partitions[0].ErrorCode, codeNone)
			for _, r := range recordsOf(t, topic.Partitions[0].RecordBatches) {
				if int(r.OffsetDelta) != next[i] || string(r.Value) != value(topic.Topic, next[i]) {
					t.Fatalf("record %d of %s has offset %d and the value %.20q", next[i], topic.Topic, r.OffsetDelta, r.Value)
				}
				next[i]++
			}
		}
	}
}

func TestLargeResponsesNeedMemory(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{Options: Options{Memory: memlimit.NewPool(512 << 10)}})
	c, budget := s.dial(t), s.memory.responses
	const partitions = 2000 // more than the whole budget
	roundTrip[*kmsg.CreateTopicsResponse](c, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "wide", NumPartitions: partitions, ReplicationFactor: 1}}})
	c.createTopic("narrow")
	commit := kmsg.OffsetCommitRequestTopic{Topic: "wide"}
	for i := range int32(10) {
		commit.Partitions = append(commit.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: i, Metadata: new(strings.Repeat("m", 4096))})
	}
	roundTrip[*kmsg.OffsetCommitResponse](c, &kmsg.OffsetCommitRequest{Version: 8, Group: "offsets", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{commit}})
	for _, name := range []string{"a", "b"} { // each is more than half of the budget
		roundTrip[*kmsg.JoinGroupResponse](c, &kmsg.JoinGroupRequest{
			Version: 3, Group: name, SessionTimeoutMillis: 600_000, RebalanceTimeoutMillis: 1, ProtocolType: "consumer",
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, 50_000)}},
		})
	}
	offsets := func(topics ...kmsg.OffsetFetchRequestTopic) *kmsg.OffsetFetchResponse {
		return roundTrip[*kmsg.OffsetFetchResponse](c, &kmsg.OffsetFetchRequest{Version: 7, Group: "offsets", Topics: topics})
	}
	describe := func(names ...string) []kmsg.DescribeGroupsResponseGroup {
		return roundTrip[*kmsg.DescribeGroupsResponse](c, &kmsg.DescribeGroupsRequest{Version: 5, Groups: names}).Groups
	}

	held := must(budget.reserve(t.Context(), nil, budget.size))
	defer held.release()
	wantGroupCode(t, "fetching all offsets", offsets().ErrorCode, codeCoordinatorNotAvailable)
	wantGroupCode(t, "describing a group", describe("a")[0].ErrorCode, codeCoordinatorNotAvailable)
	if got := offsets(kmsg.OffsetFetchRequestTopic{Topic: "wide", Partitions: make([]int32, 500)}); got.ErrorCode != codeNone || len(got.Topics[0].Partitions) != 1 {
		t.Errorf("one offset, repeated: %+v", got)
	}
	if got := c.metadata(9, false, slices.Repeat([]string{"narrow"}, 500)...); len(got.Topics) != 1 {
		t.Errorf("one topic, repeated: %d topics", len(got.Topics))
	}
	all := &kmsg.MetadataRequest{Version: 9}
	c.send(all)
	eventually(t, "Metadata to wait for memory", func() bool { return budget.free.HasWaiters() })
	held.release()
	if got := receive[*kmsg.MetadataResponse](c, all); len(got.Topics[1].Partitions) != partitions {
		t.Errorf("%d partitions", len(got.Topics[1].Partitions))
	}
	if got := offsets(); got.ErrorCode != codeNone || len(got.Topics[0].Partitions) != len(commit.Partitions) {
		t.Errorf("all offsets: code %d", got.ErrorCode)
	}
	if got := describe("a", "a", "b"); len(got) != 2 || len(got[0].Members) != 1 || got[1].ErrorCode != codeCoordinatorNotAvailable {
		t.Errorf("two groups that exceed the budget together: %.100v", got)
	}
}
