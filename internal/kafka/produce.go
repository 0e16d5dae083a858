package kafka

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/server/access"
)

const (
	// strictProduce is the first version that release 0.3.0 did not serve; see parseBatch.
	strictProduce = 10
	// abortableProduce is the first version with TRANSACTION_ABORTABLE.
	abortableProduce = 11
	produceByID      = 13
	// maxBatchBytes limits a batch's records after decompression, if there is enough memory.
	maxBatchBytes = 64 << 20
)

var errAcks = refuse(codeInvalidRequiredAcks, "acks is invalid; use 0, 1 or all")

// produceRequest is a Produce request and the state of its batches. It is decoded here and not by
// kmsg, which could allocate many times the size of such a large request.
type produceRequest struct {
	version int16
	acks    int16
	timeout time.Duration
	refusal error // applies to every partition
	topics  []producedTopic
	blocked string          // topic.Batch.Blocked
	more    bool            // topic.Batch.More
	burst   <-chan struct{} // topic.Batch.Burst

	transactionalID string
	connected       time.Time // topics.Produce.Connected
	arrived         time.Time // topics.Produce.Arrived

	largest, total int // the uncompressed size of the largest batch, and of all

	account  *access.Account
	throttle time.Duration
}

type producedTopic struct {
	name       string
	id         topics.UUID
	partitions []producedPartition
}

type producedPartition struct {
	index      int32
	data       []byte
	span       []byte // the value of importwire.Tag, or nil
	records    int
	bytes      int    // the length of data, which is not kept
	plainBytes int    // the length of its records after decompression
	checksum   uint32 // covers the producer, its sequence and the records
	framed     bool   // the data is one batch
	first      bool   // the first batch of an idempotent producer's epoch
	inTxn      bool   // the batch is transactional
	sequence   sequenceRange
	pending    topic.Pending
	err        error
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
	req := &produceRequest{version: version}
	if version >= 3 {
		req.transactionalID = string(r.nullable(length(2)))
	}
	req.acks, req.timeout = r.int16(), requestTimeout(r.int32())
	req.topics = make([]producedTopic, count())
	for i := range req.topics {
		t := &req.topics[i]
		if version >= produceByID {
			copy(t.id[:], r.take(int64(len(t.id))))
		} else {
			t.name = string(r.take(length(2)))
		}
		t.partitions = make([]producedPartition, count())
		for j := range t.partitions {
			t.partitions[j] = producedPartition{index: r.int32(), data: r.nullable(length(4))}
			if flexible {
				t.partitions[j].span = r.findTag(importwire.Tag)
			}
		}
		skipTags()
	}
	skipTags()
	switch {
	case r.failed:
		return nil, errors.New("it is truncated, or has too many partitions for its size")
	case version < 3:
		req.refusal = refuse(codeUnsupportedVersion, "Produce version %d is not supported; configure the client for Kafka 0.11 or later", version)
	}
	return req, nil
}

// enqueueProduce runs in the reader, so batches are enqueued in the order of their requests, and
// backpressure stops the connection. It releases held after the response.
func (c *conn) enqueueProduce(body []byte, held reservation) error {
	var respond func()
	acknowledged := c.awaitTurn(len(body))
	defer func() { // also after a panic
		c.queue(func() {
			defer held.release()
			defer acknowledged()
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
	if !c.drain.admitProduce(req.acks) {
		return nil
	}
	c.produces = c.produces || req.transactionalID == ""
	now := time.Now()
	req.arrived, req.account = now, c.account
	deadline := now.Add(req.timeout)
	prompt, more := c.backlog.arrive(now)
	req.blocked, req.more, req.burst = c.backlog.client, more, c.burst.join(&c.backlog, now)
	ctx, cancel := context.WithDeadline(c.reading, deadline)
	defer cancel()
	caller := c.session()
	if req.refusal == nil && caller.IsPrincipal() {
		req.refusal = req.checkTransactionalID(caller)
	}
	session := req.preload(ctx, c.producerSession(caller))
	if req.transactionalID != "" {
		session, req.connected = c.pipeline.forProduce(session, req.transactionalID), c.age.Accepted()
	}
	var stalled error
	var delay time.Duration
	for i := range req.topics {
		t, refusal := &req.topics[i], req.refusal
		if refusal == nil && h.version >= produceByID {
			t.name, refusal = session.NameOf(ctx, t.id)
		}
		for j := range t.partitions {
			p := &t.partitions[j]
			p.first, p.sequence = p.span == nil && startsEpoch(p.data), sequenceOf(t, p)
			p.err = cmp.Or(refusal, c.notEnqueued.check(p.sequence))
			if p.err == nil {
				p.err = c.server.enqueueBatch(ctx, session, req, t, p)
			}
			if !c.notEnqueued.note(p) {
				stalled = p.closeError(t.name)
			}
			c.rehoming.noteBatch(p.span == nil && hasProducer(p.data), req.acks)
			p.bytes, p.data, p.span = len(p.data), nil, nil
			if p.err != nil && (ctx.Err() != nil || req.acks == 0 || errors.Is(p.err, topics.ErrOldConnection) || p.first && retriable(produceCode(p.err))) {
				stalled = p.closeError(t.name)
			}
			if errors.Is(p.err, topic.ErrProducerLimit) {
				stalled, delay = p.closeError(t.name), min(topics.ProducerLimitDelay, req.timeout/2)
			}
		}
	}
	req.throttle = c.chargeProduce(max(req.total, len(body)))
	c.backlog.judge(prompt && req.acks != 0, req.largest, h.clientID, c.host)
	c.burst.leave(&c.backlog, req.total, time.Now())
	respond = func() {
		if delay > 0 {
			held.release()                 // waiting producers must not use up the memory of the others
			_ = wakeup.Wait(c.open, delay) // finishProduce handles a closed connection
		}
		c.finishProduce(h, req, deadline)
	}
	// Closing keeps the batches that the client has sent since from overtaking its retry. That matters
	// after a timeout, and after a producer's first batch, because an unknown producer may start at any
	// sequence. With acks=0, closing is the only way to make the client refresh its metadata.
	return stalled
}

// checkTransactionalID refuses all of a principal's batches if it may not send a transactional one, as in Kafka.
func (r *produceRequest) checkTransactionalID(caller *broker.Session) error {
	if !r.hasTransactionalBatch() {
		return nil
	}
	if r.transactionalID == "" {
		return errTransactions
	}
	return caller.RequireACL(acl.Write, acl.Resource{Type: acl.TransactionalID, Name: r.transactionalID})
}

func (r *produceRequest) hasTransactionalBatch() bool {
	transactional := func(p producedPartition) bool {
		return p.span == nil && checkFraming(p.data) == nil && isTransactional(p.data)
	}
	return slices.ContainsFunc(r.topics, func(t producedTopic) bool { return slices.ContainsFunc(t.partitions, transactional) })
}

func (r *produceRequest) preload(ctx context.Context, session *topics.Session) *topics.Session {
	if r.refusal != nil {
		return session
	}
	partitions := make([]topics.Partition, 0, 16) // on the stack for most requests
	for _, t := range r.topics {
		if r.version >= produceByID {
			t.name, _ = session.NameOf(ctx, t.id) // its batches report the error
		}
		for i := range t.partitions {
			partitions = append(partitions, topics.Partition{Topic: t.name, Index: t.partitions[i].index})
		}
	}
	return session.Preload(ctx, partitions)
}

// enqueueBatch sets p.pending. Of several faults it returns the one that Kafka finds first.
func (s *Server) enqueueBatch(ctx context.Context, session *topics.Session, req *produceRequest, t *producedTopic, p *producedPartition) error {
	if p.span != nil {
		return s.enqueueSpan(ctx, session, req, t, p)
	}
	batch := topics.Produce{Topic: t.name, TopicID: t.id, Partition: p.index, Batch: topic.Batch{AckAll: req.acks == -1, Blocked: req.blocked, More: req.more, Burst: req.burst, Retries: req.acks != 0}}
	batch.Arrived = req.arrived
	err := checkFraming(p.data)
	if p.framed = err == nil; p.framed && (req.acks < -1 || req.acks > 1) {
		err = errAcks
	}
	if p.inTxn = p.framed && isTransactional(p.data); p.inTxn {
		if batch.TransactionalID, batch.Connected = req.transactionalID, req.connected; req.transactionalID == "" {
			return errTransactions
		}
	}
	b := s.newBatch(req.account)
	defer s.releaseBatch(&b)
	if err == nil {
		batch.WireBytes, p.checksum = len(p.data), binary.BigEndian.Uint32(p.data[batchChecksumAt:])
		b.batch, err = parseBatch(p.data, req.version >= strictProduce)
	}
	if err == nil {
		err = s.expand(ctx, &b)
	}
	if !p.framed && errorCode(err) == codeCorruptMessage {
		return err
	} else if err != nil {
		return cmp.Or(session.CheckProduce(ctx, batch), err)
	}
	batch.Producer, batch.Records, batch.Packed, p.records = b.producer, b.decode(b.memory), b.packed, b.count
	batch.Codec, p.plainBytes = b.codec, len(b.records)
	req.largest, req.total = max(req.largest, len(b.records)), req.total+len(b.records)
	p.pending, err = session.Produce(ctx, batch)
	return err
}

// finishProduce waits for the batches even during shutdown, and after the client has stopped sending.
func (c *conn) finishProduce(h header, req *produceRequest, deadline time.Time) {
	ctx, cancel := context.WithDeadline(c.open, deadline)
	defer cancel()
	resp := kmsg.NewPtrProduceResponse()
	resp.Version, resp.ThrottleMillis = h.version, throttleMillis(req.throttle)
	for _, t := range req.topics {
		out := kmsg.ProduceResponseTopic{Topic: t.name, TopicID: t.id}
		for _, p := range t.partitions {
			part := c.server.awaitBatch(ctx, t.name, &p, &c.notAcked)
			if !c.notAcked.note(&p) {
				c.closeNow(p.closeError(t.name))
			}
			if part.ErrorCode == codeInvalidTxnState && p.inTxn && h.version >= abortableProduce {
				part.ErrorCode = codeTransactionAbortable
			}
			if h.version >= epochRaisingProduce && c.gaps.repeats(t.name, &p) {
				part.ErrorCode = codeUnknownProducerID
				part.LogStartOffset = max(part.LogStartOffset, 0) // after -1, Java only retries
			}
			if p.err != nil && req.acks == 0 {
				c.closeAfterResponses(p.closeError(t.name))
			}
			if p.err == nil {
				req.account.CountAppended(int64(max(p.plainBytes, p.bytes)))
			}
			out.Partitions = append(out.Partitions, part)
		}
		if len(out.Partitions) > 0 {
			resp.Topics = append(resp.Topics, out)
		}
	}
	if c.backlog.Respond(time.Now(), 1); req.acks != 0 {
		c.respond(h, resp, nil)
	}
}

// awaitBatch sets p.err.
func (s *Server) awaitBatch(ctx context.Context, topicName string, p *producedPartition, earlier *failedBatches) kmsg.ProduceResponseTopicPartition {
	part := kmsg.NewProduceResponseTopicPartition()
	part.Partition, part.LogAppendTime, part.LogStartOffset = p.index, -1, -1
	if p.err == nil {
		part.BaseOffset, p.err = p.pending.Wait(ctx)
		s.countProduced(topicName, p)
	}
	if errors.Is(p.err, topic.ErrSequenceGap) && !errors.Is(p.err, topic.ErrUncertain) {
		p.err = cmp.Or(earlier.check(p.sequence), p.err)
	}
	if p.err == nil {
		part.LogAppendTime = records.Millis(p.pending.Time())
		s.stats.produced.Add(int64(p.records))
	} else {
		part.BaseOffset, part.ErrorMessage = -1, errorMessage(s.stack.Broker.ExplainTimeout(p.err))
		part.ErrorCode = s.report(kmsg.Produce, topicName, p.code(), p.err)
	}
	if refused, ok := errors.AsType[*topics.RecordError](p.err); ok {
		for n, i := range refused.Records {
			part.ErrorRecords = append(part.ErrorRecords, kmsg.ProduceResponseTopicPartitionErrorRecord{RelativeOffset: i, ErrorMessage: new(refused.Causes[n].Error())})
		}
	}
	switch part.ErrorCode {
	case codeNone, codeInvalidRecord, codeInvalidTimestamp, codeOutOfOrderSequenceNumber, codeInvalidProducerEpoch:
		if p.framed && !errors.Is(p.err, txn.ErrFenced) {
			part.LogStartOffset = s.stack.Topics.KnownStart(topics.Partition{Topic: topicName, Index: p.index}, part.BaseOffset)
		}
	}
	return part
}

// errTransactions has the one code that every client treats as a fatal error of its transactional ID.
var errTransactions = refuse(codeTransactionalIDAuthorizationFailed, "the batch is transactional, but the request has no transactional ID; set transactional.id")
