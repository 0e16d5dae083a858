package logcopy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// spanBytes covers a span in flight, apart from its batches.
const spanBytes = 1 << 10

type span struct {
	importwire.Span
	batches []byte
}

type (
	produceCall  = call[span, struct{}]
	produceCalls = request[span, struct{}]
)

// writer makes the requests that change the target.
type writer struct {
	*cluster
	running *sync.WaitGroup
	memory  *budget
	spans   *batcher[span, struct{}]
	trims   *batcher[int64, struct{}]
}

func newWriter(target *cluster, running *sync.WaitGroup, memory *budget) *writer {
	w := &writer{cluster: target, running: running, memory: memory}
	w.spans = newBatcher(running, time.Millisecond, w.sendProduce)
	w.trims = newBatcher(running, 100*time.Millisecond, w.sendDeleteRecords) // each request costs bucket writes
	return w
}

// enqueue calls done when the span is acknowledged or has failed.
func (w *writer) enqueue(ctx context.Context, to route, s span, done func(error)) {
	held := cap(s.batches) + spanBytes
	w.memory.charge(held)
	w.spans.enqueue(&produceCall{route: to, ctx: ctx, query: s, bytes: len(s.batches), done: func(_ struct{}, err error) {
		w.memory.release(held)
		if err != nil {
			err = fmt.Errorf("write offset %d to the target: %w", s.From, err)
		}
		done(err)
	}})
}

// write waits for a span without records.
func (w *writer) write(ctx context.Context, to route, s importwire.Span) error {
	result := make(chan error, 1)
	w.enqueue(ctx, to, span{Span: s}, func(err error) { result <- err })
	return <-result
}

// orderedProduce reports when kgo encodes it, after which no other request can overtake it.
type orderedProduce struct {
	*kmsg.ProduceRequest
	bytes   int
	encoded signal
}

func (p orderedProduce) AppendTo(dst []byte) []byte {
	defer p.encoded.notify()
	return p.ProduceRequest.AppendTo(slices.Grow(dst, p.bytes))
}

// sendProduce does not wait for the response.
func (w *writer) sendProduce(r *produceCalls) []*produceCall {
	req := orderedProduce{&kmsg.ProduceRequest{Acks: -1, TimeoutMillis: timeoutMillis}, r.bytes + len(r.open)*spanBytes/4, newSignal()}
	for _, calls := range r.topics {
		t := kmsg.ProduceRequestTopic{Topic: calls[0].topic, TopicID: calls[0].id}
		for _, c := range calls {
			p := kmsg.ProduceRequestTopicPartition{Partition: c.index, Records: c.query.batches}
			p.UnknownTags.Set(importwire.Tag, c.query.Encode())
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	w.running.Go(func() {
		defer req.encoded.notify()
		resp, err := exchange[*kmsg.ProduceResponse](w.ctx, w.client, r.broker, req)
		if err != nil {
			r.failRest(err)
			return
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if c := r.claim(t.Topic, t.TopicID, p.Partition); c != nil {
					c.done(struct{}{}, produceError(p))
				}
			}
		}
		r.failRest(errOmitted)
	})
	<-req.encoded
	return nil
}

func produceError(p kmsg.ProduceResponseTopicPartition) error {
	err := kerr.ErrorForCode(p.ErrorCode)
	switch {
	case errors.Is(err, kerr.OutOfOrderSequenceNumber):
		err = errMoved
	case errors.Is(err, kerr.PolicyViolation):
		err = ErrNotCopying
	}
	if err != nil && p.ErrorMessage != nil {
		err = fmt.Errorf("%w (%s)", err, *p.ErrorMessage)
	}
	return err
}
