package kafka

import (
	"bytes"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/server/memlimit"
)

func TestProduceAndFetch(t *testing.T) {
	t.Parallel()
	c := startServer(t, testOptions{}).dial(t)
	c.createTopic("t")
	offset, version := 0, int16(3)
	for name, compress := range compressors() {
		req := produceOf("t", -1, batchOf(compress, sampleRecords()...))
		req.Version = version
		if p := c.produce(req); p.ErrorCode != codeNone || p.BaseOffset != int64(offset) {
			t.Fatalf("%s: %+v", name, p)
		}
		fetch := fetchOf("t", int64(offset), patience)
		fetch.Version = 2*version - 2
		p := c.fetch(fetch)
		wantRecords(t, recordsOf(t, p.RecordBatches), sampleRecords(), offset)
		if offset, version = offset+3, version+1; p.HighWatermark != int64(offset) || p.LastStableOffset != int64(offset) {
			t.Errorf("%s: the high watermark is %d, want %d", name, p.HighWatermark, offset)
		}
	}
	if p := c.fetch(fetchOf("t", int64(offset), 0)); p.ErrorCode != codeNone || p.RecordBatches == nil || len(p.RecordBatches) > 0 {
		t.Errorf("at the end: %+v", p)
	}
	if p := c.fetch(fetchOf("t", int64(offset)+100, patience)); p.ErrorCode != codeOffsetOutOfRange {
		t.Errorf("after the end: %+v", p)
	}
	tiny := fetchOf("t", 1, patience) // a whole batch would be sent as it is
	tiny.MaxBytes = 1
	wantRecords(t, recordsOf(t, c.fetch(tiny).RecordBatches), sampleRecords()[1:2], 1)
	for timestamp, want := range map[int64]int64{-1: int64(offset), -2: 0, testMillis + 1: 1, testMillis + 6: -1} {
		req := &kmsg.ListOffsetsRequest{Version: 6, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: timestamp}}}}}
		if p := roundTrip[*kmsg.ListOffsetsResponse](c, req).Topics[0].Partitions[0]; p.ErrorCode != codeNone || p.Offset != want {
			t.Errorf("timestamp %d: got %+v, want offset %d", timestamp, p, want)
		}
	}
}

// startHeld returns a topic t with one record. Further acks=all batches wait until s.uploads is opened.
func startHeld(t *testing.T, o Options) (s *testServer, c *testClient, enqueued func() int) {
	t.Helper()
	s = startServer(t, testOptions{Options: o})
	c = s.dial(t)
	c.createTopic("t")
	if p := c.produce(produceOf("t", -1, valueBatch("first"))); p.ErrorCode != codeNone {
		t.Fatalf("%+v", p)
	}
	s.uploads.closed.Store(true)
	start := s.writer.Status()[0].NextSeq
	return s, c, func() int { return int(s.writer.Status()[0].NextSeq - start) }
}

func TestPipelining(t *testing.T) {
	t.Parallel()
	s, c, enqueued := startHeld(t, Options{})
	const batches = 200
	req := produceOf("t", -1, valueBatch("v"))
	for i := range batches {
		c.send(req)
		if i == batches/2 {
			c.send(produceOf("missing", -1, valueBatch("v"))) // fails at once, and must wait for its turn
		}
	}
	c.send(&kmsg.ApiVersionsRequest{})
	eventually(t, "every batch to be enqueued", func() bool { return enqueued() == batches })
	if n := s.Stats().Produced; n != 1 {
		t.Fatalf("%d records were acknowledged before the upload", n)
	}
	s.uploads.closed.Store(false)
	for i := range batches {
		if p := receive[*kmsg.ProduceResponse](c, req).Topics[0].Partitions[0]; p.ErrorCode != codeNone || p.BaseOffset != int64(i+1) {
			t.Fatalf("batch %d: %+v", i, p)
		}
		if i == batches/2 {
			if p := receive[*kmsg.ProduceResponse](c, req).Topics[0].Partitions[0]; p.ErrorCode != codeUnknownTopicOrPartition || p.BaseOffset != -1 {
				t.Fatalf("a missing topic: %+v", p)
			}
		}
	}
	receive[*kmsg.ApiVersionsResponse](c, &kmsg.ApiVersionsRequest{})
}

func TestBackpressure(t *testing.T) {
	t.Parallel()
	s, c, enqueued := startHeld(t, Options{Memory: memlimit.NewPool(128 << 10)})
	req := produceOf("t", -1, valueBatch(strings.Repeat("v", 10_000))) // three fit a quarter of the pool
	for range 6 {
		c.send(req)
	}
	eventually(t, "the budget to fill", func() bool { return enqueued() >= 3 })
	roundTrip[*kmsg.ApiVersionsResponse](s.dial(t), &kmsg.ApiVersionsRequest{}) // other requests are not held up
	if n := enqueued(); n != 3 {
		t.Fatalf("%d batches are enqueued, want 3", n)
	}
	s.uploads.closed.Store(false)
	for i := range 6 {
		if p := receive[*kmsg.ProduceResponse](c, req).Topics[0].Partitions[0]; p.ErrorCode != codeNone || p.BaseOffset != int64(i+1) {
			t.Fatalf("batch %d: %+v", i, p)
		}
	}
}

// A batch that times out before it is enqueued closes the connection, so that the next cannot overtake its retry.
func TestProduceTimeouts(t *testing.T) {
	t.Parallel()
	s, c, enqueued := startHeld(t, Options{})
	req := produceOf("t", -1, valueBatch("v"))
	req.TimeoutMillis = 200
	eventually(t, "an uncertain append", func() bool {
		p := s.dial(t).produce(req)
		return p.ErrorCode == codeRequestTimedOut && p.BaseOffset == -1
	})
	eventually(t, "its row", func() bool { return enqueued() == 1 })
	held := must(s.memory.records.reserve(t.Context(), nil, s.memory.records.size))
	c.send(req)
	c.send(produceOf("t", 1, valueBatch("later")))
	if p := receive[*kmsg.ProduceResponse](c, req).Topics[0].Partitions[0]; p.ErrorCode != codeNotEnoughReplicas {
		t.Errorf("%+v", p)
	}
	held.release()
	c.wantClosed()
	if n := enqueued(); n != 1 {
		t.Errorf("%d batches were enqueued, want 1", n)
	}
}

func TestAcksZero(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{})
	c, producer := s.dial(t), s.dial(t)
	c.createTopic("t")
	for i := range 20 {
		producer.send(produceOf("t", 0, valueBatch(strconv.Itoa(i))))
	}
	must(0, producer.Conn.(*net.TCPConn).CloseWrite()) //nolint:errcheck // dialled over TCP
	producer.wantClosed()
	for next := 0; next < 20; {
		for _, r := range recordsOf(t, c.fetch(fetchOf("t", int64(next), patience)).RecordBatches) {
			if string(r.Value) != strconv.Itoa(next) {
				t.Fatalf("offset %d has %q", next, r.Value)
			}
			next++
		}
	}
	c.send(produceOf("missing", 0, valueBatch("v")))
	c.wantClosed()
}

func TestIdempotentProducer(t *testing.T) {
	t.Parallel()
	c := startServer(t, testOptions{}).dial(t)
	c.createTopic("t")
	id := roundTrip[*kmsg.InitProducerIDResponse](c, &kmsg.InitProducerIDRequest{Version: 4})
	if id.ErrorCode != codeNone || id.ProducerID < 0 || id.ProducerEpoch != 0 {
		t.Fatalf("%+v", id)
	}
	for i, step := range []struct {
		epoch    int16
		sequence int32
		value    string
		code     int16
		offset   int64
	}{
		{0, 0, "a", codeNone, 0},
		{0, 1, "b", codeNone, 1},
		{0, 0, "a", codeNone, 0},
		{0, 1, "other", codeOutOfOrderSequenceNumber, -1},
		{0, 5, "c", codeOutOfOrderSequenceNumber, -1},
		{1, 0, "c", codeNone, 2},
		{0, 2, "d", codeInvalidProducerEpoch, -1},

		// A used sequence is no gap, however often it is sent.
		{1, 0, "other", codeOutOfOrderSequenceNumber, -1},
		{1, 0, "other", codeOutOfOrderSequenceNumber, -1},
		// The producer still has earlier batches.
		{1, 3, "f", codeOutOfOrderSequenceNumber, -1},
		{1, 1, "d", codeNone, 3},
		{1, 3, "f", codeOutOfOrderSequenceNumber, -1},
		{1, 4, "g", codeOutOfOrderSequenceNumber, -1},
		// It has dropped sequence 2, and then the first batch of its next epoch.
		{1, 3, "f", codeOutOfOrderSequenceNumber, -1},
		{1, 3, "f", codeUnknownProducerID, -1},
		{2, 1, "g", codeOutOfOrderSequenceNumber, -1},
		{2, 1, "g", codeUnknownProducerID, -1},
		{3, 0, "g", codeNone, 4},
	} {
		batch := batchOf(func(b *kmsg.RecordBatch) {
			b.ProducerID, b.ProducerEpoch, b.FirstSequence = id.ProducerID, step.epoch, step.sequence
		}, kmsg.Record{Value: []byte(step.value)})
		if p := c.produce(produceOf("t", 1, batch)); p.ErrorCode != step.code || p.BaseOffset != step.offset {
			t.Errorf("step %d: %+v", i, p)
		}
	}
}

func TestProduceRefusals(t *testing.T) {
	t.Parallel()
	c := startServer(t, testOptions{}).dial(t)
	c.createTopic("t")
	for code, edit := range map[int16]func(*kmsg.ProduceRequest){
		codeUnsupportedVersion:      func(r *kmsg.ProduceRequest) { r.Version = 2 },
		codeInvalidRequiredAcks:     func(r *kmsg.ProduceRequest) { r.Acks = 2 },
		codeUnknownTopicOrPartition: func(r *kmsg.ProduceRequest) { r.Topics[0].Partitions[0].Partition = 1 },
		codeMessageTooLarge:         func(r *kmsg.ProduceRequest) { *r = *produceOf("t", 1, valueBatch(strings.Repeat("v", 17<<20))) },
	} {
		req := produceOf("t", 1, valueBatch("v"))
		edit(req)
		p := c.produce(req)
		if p.ErrorCode != code || p.BaseOffset != -1 {
			t.Errorf("got %+v, want code %d", p, code)
		}
	}
	if p := c.produce(produceOf("t", 1, valueBatch("v"))); p.BaseOffset != 0 {
		t.Errorf("a refused batch was stored: %+v", p)
	}
}

func TestShutdown(t *testing.T) {
	t.Parallel()
	s, producer, enqueued := startHeld(t, Options{})
	idle, consumer := s.dial(t), s.dial(t)
	produce, fetch := produceOf("t", -1, valueBatch("v")), fetchOf("t", 1, time.Hour)
	producer.send(produce)
	consumer.send(fetch)
	eventually(t, "both requests", func() bool { return enqueued() == 1 && s.Stats().Requests["Fetch"] == 1 })
	s.stop()
	if p := receive[*kmsg.FetchResponse](consumer, fetch).Topics[0].Partitions[0]; p.ErrorCode != codeNone && p.ErrorCode != codeNotLeaderOrFollower {
		t.Errorf("the waiting fetch: %+v", p)
	}
	consumer.wantClosed()
	idle.wantClosed()
	s.uploads.closed.Store(false)
	if p := receive[*kmsg.ProduceResponse](producer, produce).Topics[0].Partitions[0]; p.ErrorCode != codeNone || p.BaseOffset != 1 {
		t.Errorf("the pending batch: %+v", p)
	}
	producer.wantClosed()
}

// TestCatchingUp has consumers share the buffers of large fetches, and meet a record that exceeds them.
func TestCatchingUp(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{})
	producer := s.dial(t)
	producer.createTopic("t")
	records := make([]kmsg.Record, 40)
	for i := range records {
		records[i] = kmsg.Record{Key: []byte{byte(i)}, Value: bytes.Repeat([]byte{byte(i)}, 20<<10)}
	}
	records[25].Value = bytes.Repeat([]byte("large"), 40<<10)
	if p := producer.produce(produceOf("t", -1, batchOf(nil, records...))); p.ErrorCode != codeNone {
		t.Fatalf("%+v", p)
	}
	for range 3 {
		t.Run("consumer", func(t *testing.T) {
			t.Parallel()
			c := s.dial(t)
			for offset := 0; offset < len(records); {
				req := fetchOf("t", int64(offset), patience)
				req.MaxBytes = 128 << 10
				got := recordsOf(t, c.fetch(req).RecordBatches)
				wantRecords(t, got, records[offset:offset+max(len(got), 1)], offset)
				offset += len(got)
			}
		})
	}
}
