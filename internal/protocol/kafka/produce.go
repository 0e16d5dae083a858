package kafka

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/service/topics"
	"github.com/strandline/strandline/internal/state/topic"
)

// produceRequest is a Produce request and the state of its batches. It is decoded here and not by
// kmsg, which could allocate many times the size of such a large request.
type produceRequest struct {
	acks    int16
	timeout time.Duration
	refusal error // applies to every partition
	topics  []producedTopic
}

type producedTopic struct {
	name       string
	partitions []producedPartition
}

type producedPartition struct {
	index   int32
	data    []byte
	records int
	first   bool // the first batch of an idempotent producer's epoch
	pending topic.Pending
	err     error
}

func (p *producedPartition) closeError(topicName string) error {
	return &closeError{closedProduce, fmt.Errorf("produce to partition %d of %.200q: %w", p.index, topicName, p.err)}
}

func decodeProduce(r *reader, version int16) (*produceRequest, error) {
	flexible := version >= 9
	length := func(size int64) int64 {
		switch {
		case flexible:
			return int64(r.uvarint()) - 1
		case size == 2:
			return int64(r.int16())
		}
		return int64(r.int32())
	}
	skipTags := func() {
		if flexible {
			r.skipTags()
		}
	}
	// A topic and a partition with a batch take over 64 bytes, so this bounds memory by the request's size.
	elements := min(int64(len(r.rest))/32+16, maxElements)
	count := func() int64 {
		n := max(length(4), 0)
		if elements -= min(n, maxElements+1); elements < 0 {
			r.fail()
			return 0
		}
		return n
	}
	transactional := version >= 3 && len(r.nullable(length(2))) > 0
	req := &produceRequest{acks: r.int16(), timeout: requestTimeout(r.int32())}
	req.topics = make([]producedTopic, count())
	for i := range req.topics {
		t := &req.topics[i]
		t.name = string(r.take(length(2)))
		t.partitions = make([]producedPartition, count())
		for j := range t.partitions {
			t.partitions[j] = producedPartition{index: r.int32(), data: r.nullable(length(4))}
			skipTags()
		}
		skipTags()
	}
	skipTags()
	switch {
	case r.failed:
		return nil, errors.New("it is truncated, or has too many partitions for its size")
	case version < 3:
		req.refusal = refuse(codeUnsupportedVersion, "Produce version %d is not supported; configure the client for Kafka 0.11 or later", version)
	case transactional:
		req.refusal = errTransactions
	case req.acks < -1 || req.acks > 1:
		req.refusal = refuse(codeInvalidRequiredAcks, "acks=%d is invalid; use 0, 1 or all", req.acks)
	}
	return req, nil
}

// enqueueProduce runs in the reader, so batches are enqueued in the order of their requests, and
// backpressure stops the connection. It releases held after the response.
func (c *conn) enqueueProduce(body []byte, held reservation) error {
	var respond func()
	defer func() { // also after a panic
		c.queue(func() {
			defer held.release()
			if respond != nil {
				respond()
			}
		})
	}()
	r := reader{rest: body}
	h, _, err := c.readHeader(&r)
	if err != nil {
		return h.malformed(err)
	}
	req, err := decodeProduce(&r, h.version)
	if err != nil {
		return h.malformed(err)
	}
	deadline := time.Now().Add(req.timeout)
	ctx, cancel := context.WithDeadline(c.reading, deadline)
	defer cancel()
	session := c.server.stack.Topics.For(c.session())
	var stalled error
	for _, t := range req.topics {
		for i := range t.partitions {
			p := &t.partitions[i]
			if p.err = req.refusal; p.err == nil {
				p.err = c.server.enqueueBatch(ctx, session, topics.Produce{Topic: t.name, Batch: topic.Batch{AckAll: req.acks == -1}}, p)
			}
			p.data = nil
			if p.err != nil && (ctx.Err() != nil || req.acks == 0 || p.first && retriable(produceCode(p.err))) {
				stalled = p.closeError(t.name)
			}
		}
	}
	respond = func() { c.finishProduce(h, req, deadline) }
	// Closing keeps the batches that the client has sent since from overtaking its retry. That matters
	// after a timeout, and after a producer's first batch, because an unknown producer may start at any
	// sequence. With acks=0, closing is the only way to make the client refresh its metadata.
	return stalled
}

// enqueueBatch completes batch from p, and sets p.pending.
func (s *Server) enqueueBatch(ctx context.Context, session *topics.Session, batch topics.Produce, p *producedPartition) error {
	b, err := parseBatch(p.data)
	if err != nil {
		return err
	}
	p.first = b.producer != nil && b.producer.Sequence == 0
	var scratch reservation
	defer scratch.release()
	decompressed := 0
	if b.codec != codecNone {
		if scratch, err = s.memory.decompressing.reserve(ctx, decompressBytes); err != nil {
			return err
		}
		if b.records, err = s.codecs.decompress(b.codec, b.records); err != nil {
			return err
		}
		decompressed = cap(b.records)
	}
	size, err := b.measure()
	if err != nil {
		return err
	}
	held, err := s.memory.records.reserve(ctx, size+int64(decompressed))
	if err != nil {
		return err
	}
	defer held.release()
	scratch.release()
	batch.Partition, batch.WireBytes, batch.Producer, batch.Records = p.index, len(p.data), b.producer, b.decode()
	p.records = b.count
	p.pending, err = session.Produce(ctx, batch)
	return err
}

// finishProduce waits for the batches even during shutdown, and after the client has stopped sending.
func (c *conn) finishProduce(h header, req *produceRequest, deadline time.Time) {
	ctx, cancel := context.WithDeadline(c.open, deadline)
	defer cancel()
	resp := kmsg.NewPtrProduceResponse()
	resp.Version = h.version
	for _, t := range req.topics {
		out := kmsg.ProduceResponseTopic{Topic: t.name}
		for _, p := range t.partitions {
			part := kmsg.NewProduceResponseTopicPartition()
			part.Partition, part.LogAppendTime, part.LogStartOffset = p.index, -1, -1
			if p.err == nil {
				part.BaseOffset, p.err = p.pending.Wait(ctx)
			}
			if p.err == nil {
				c.server.stats.produced.Add(int64(p.records))
			} else {
				part.BaseOffset, part.ErrorMessage = -1, errorMessage(p.err)
				part.ErrorCode = c.server.report(kmsg.Produce, t.name, produceCode(p.err), p.err)
			}
			if p.err != nil && req.acks == 0 {
				c.closeAfterResponses(p.closeError(t.name))
			}
			out.Partitions = append(out.Partitions, part)
		}
		resp.Topics = append(resp.Topics, out)
	}
	if req.acks != 0 {
		c.respond(h, resp, nil)
	}
}

// errTransactions has the one code that every client treats as a fatal error of its transactional ID.
var errTransactions = refuse(codeTransactionalIDAuthorizationFailed, "transactions are not supported; remove transactional.id from the producer's settings")

// refuseTransactions logs the reason, because most clients show only the code.
func (c *call) refuseTransactions() int16 {
	c.conn.server.warn("refused a Kafka producer", "from", c.conn.host, "error", errTransactions)
	return errorCode(errTransactions)
}

// initProducerID stores nothing. A producer that asks for a higher epoch gets a new ID, as in Kafka.
func (c *call) initProducerID(_ context.Context, req *kmsg.InitProducerIDRequest) *kmsg.InitProducerIDResponse {
	resp := kmsg.NewPtrInitProducerIDResponse()
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	if req.TransactionalID != nil && *req.TransactionalID != "" {
		resp.ErrorCode = c.refuseTransactions()
	} else if _, err := c.session.Rights(access.Append); err != nil {
		resp.ErrorCode = codeClusterAuthorizationFailed
	} else {
		resp.ProducerID, resp.ProducerEpoch = rand.Int64(), 0
	}
	return resp
}
