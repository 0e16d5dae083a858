package kafka

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/memlimit"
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
	s.serveConn(t.Context(), t.Context(), server)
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
	held := must(s.memory.decoded.reserve(t.Context(), s.memory.decoded.size))
	defer held.release()
	roundTrip[*kmsg.ApiVersionsResponse](s.dial(t), large)

	s = startServer(t, testOptions{tokens: tokens, Options: Options{AuthTimeout: 50 * time.Millisecond}})
	client, server := net.Pipe()
	defer func() { _ = client.Close() }()
	go func() { _, _ = client.Write(frameOf(large, 1)) }() // and never reads
	s.serveConn(t.Context(), t.Context(), server)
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
