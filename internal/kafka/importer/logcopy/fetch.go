package logcopy

import (
	"context"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// requestBytes limits the records of a Fetch response or a Produce request, except for a larger first batch.
	requestBytes = 4 << 20
	// turnBytes is what a partition copies before the others have their turn.
	turnBytes = 1 << 20
	// fetchByID is the version of Fetch that came with Kafka 3.1.
	fetchByID = 13
	// storageWaitMillis lets a broker read from object storage. Fetches at the end of a log do not
	// wait, because they would hold memory and block their connection.
	storageWaitMillis = 2000
	// maxThrottled responses in a row count as an empty one, so that the wait is reported.
	maxThrottled = 4
)

type fetchQuery struct {
	offset int64
	bytes  int  // 0 means a fair share of the response
	wait   bool // records are known to exist

	throttled int // responses so far
}

type (
	fetchCall  = call[fetchQuery, chunk]
	fetchCalls = request[fetchQuery, chunk]
)

type fetcher struct {
	ctx     context.Context
	client  *kgo.Client
	memory  *budget
	largest atomic.Int64 // about the size of the largest recent response
}

// fetchByName is for topics without an ID.
type fetchByName struct{ *kmsg.FetchRequest }

func (fetchByName) MaxVersion() int16 { return fetchByID - 1 }

func newFetchRequest(r *fetchCalls) kmsg.Request {
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel, req.SessionEpoch, req.MinBytes, req.MaxBytes = readCommitted, -1, 1, requestBytes
	for _, calls := range r.topics {
		t := kmsg.FetchRequestTopic{Topic: calls[0].topic, TopicID: calls[0].id, Partitions: make([]kmsg.FetchRequestTopicPartition, 0, len(calls))}
		for _, c := range calls {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = c.index, c.epoch, c.query.offset, int32(c.query.bytes)
			if c.query.bytes == 0 {
				p.PartitionMaxBytes = int32(max(turnBytes, requestBytes/len(r.open)))
			}
			if c.query.wait {
				req.MaxWaitMillis = storageWaitMillis
			}
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	if _, lacksID := r.names[noID]; lacksID {
		return fetchByName{req}
	}
	return req
}

func (f *fetcher) send(r *fetchCalls) []*fetchCall {
	reserved := max(requestBytes, int(f.largest.Load()))
	if err := f.memory.reserve(f.ctx, reserved); err != nil {
		return r.failRest(err)
	}
	defer f.memory.release(reserved)
	resp, err := exchange[*kmsg.FetchResponse](f.ctx, f.client, r.broker, newFetchRequest(r))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return r.failRest(err)
	}
	return f.deliver(r, resp)
}

// deliver returns the calls that got nothing because of other partitions or a quota.
func (f *fetcher) deliver(r *fetchCalls, resp *kmsg.FetchResponse) (again []*fetchCall) {
	parts := make(map[*fetchCall]*kmsg.FetchResponseTopicPartition, len(r.open))
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			parts[r.claim(t.Topic, t.TopicID, t.Partitions[i].Partition)] = &t.Partitions[i]
		}
	}
	size := 0
	for _, calls := range r.topics {
		for _, call := range calls {
			part := parts[call]
			throttled := resp.ThrottleMillis > 0 && call.query.throttled < maxThrottled // kgo delays the next request
			if throttled {
				call.query.throttled++
			}
			switch {
			case part == nil && throttled:
				again = append(again, call)
			case part == nil && resp.ThrottleMillis > 0 && call.query.wait:
				call.done(chunk{from: call.query.offset, next: call.query.offset, memory: f.memory}, nil)
			case part == nil:
				call.fail(errOmitted)
			case !f.complete(call, part, resp.Version, throttled || size > 0):
				// Unless its limit grows, a partition with larger batches needs a request of its own.
				if hadSpace := size+call.query.bytes <= requestBytes; hadSpace {
					call.query.bytes = min(4*call.query.bytes, turnBytes)
				}
				again = append(again, call)
			}
			if part != nil {
				size += len(part.RecordBatches)
			}
		}
	}
	f.largest.Store(max(int64(size), f.largest.Load()/16*15))
	return again
}

// complete gives a call its result, unless it got nothing and the response was limited.
func (f *fetcher) complete(call *fetchCall, part *kmsg.FetchResponseTopicPartition, version int16, limited bool) bool {
	c, err := scan(part, call.query.offset)
	if err != nil {
		call.fail(err)
		return true
	}
	if c.stalled() && limited {
		return false
	}
	c.memory, c.oldCleaner = f.memory, version < fetchByID
	f.memory.charge(cap(c.data))
	call.done(c, nil)
	return true
}
