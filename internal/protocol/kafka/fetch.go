package kafka

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/service/topics"
	"github.com/strandline/strandline/internal/state/topic"
)

const (
	// fetchCopies counts the batches, the space that they grow into, and the response.
	fetchCopies = 3
	// maxFetchWait bounds how long a request holds its memory.
	maxFetchWait = time.Minute
	// readCommitted is an isolation level.
	readCommitted = 1
)

func (c *call) fetch(ctx context.Context, req *kmsg.FetchRequest) *kmsg.FetchResponse {
	resp := kmsg.NewPtrFetchResponse() // session ID 0 declines a fetch session
	if req.SessionID != 0 && req.SessionEpoch > 0 {
		resp.ErrorCode = codeFetchSessionIDNotFound
		return resp
	}
	q := topics.FetchRequest{MinBytes: int(req.MinBytes), MaxWait: min(time.Duration(req.MaxWaitMillis)*time.Millisecond, maxFetchWait)}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			limit := max(int(p.PartitionMaxBytes), 0)
			q.Partitions = append(q.Partitions, topics.FetchPartition{Partition: topics.Partition{Topic: t.Topic, Index: p.Partition}, Offset: p.FetchOffset, MaxBytes: limit})
			if q.MaxBytes += limit; req.Version >= 13 {
				q.IDs = append(q.IDs, t.TopicID)
			}
		}
	}
	q.MaxBytes = max(min(q.MaxBytes, int(req.MaxBytes), int(c.conn.server.memory.responses.size/16)), 1)
	ctx, cancel := context.WithTimeout(ctx, max(q.MaxWait, 0)+defaultTimeout)
	defer cancel()
	got, i := c.fetchOrWait(ctx, q), 0
	c.conn.catchingUp = got.size() > max(q.MaxBytes/2, smallResponseBytes)
	for _, t := range req.Topics {
		out := kmsg.FetchResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		if q.IDs != nil { // for the log
			t.Topic, _ = c.conn.server.stack.Topics.LastDirectory().Name(t.TopicID)
		}
		for _, p := range t.Partitions {
			f := got.results[i]
			part := kmsg.NewFetchResponseTopicPartition()
			part.Partition, part.ErrorCode = p.Partition, c.conn.server.report(kmsg.Fetch, t.Topic, readCode(f.Err), f.Err)
			describeLog(&part, f, req.IsolationLevel == readCommitted)
			part.RecordBatches = got.batches[i].finish()
			if !f.AtEnd {
				c.conn.server.stats.fetched.Add(int64(got.batches[i].count))
			}
			out.Partitions, i = append(out.Partitions, part), i+1
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// describeLog completes a partition that has its error code.
func describeLog(part *kmsg.FetchResponseTopicPartition, f topics.Fetched, committedOnly bool) {
	if f.Err != nil {
		f.Start, f.End = -1, -1
	}
	part.HighWatermark, part.LastStableOffset, part.LogStartOffset = f.End, f.End, f.Start
	if f.Err == nil && committedOnly || part.ErrorCode == codeUnknownTopicOrPartition || part.ErrorCode == codeUnknownTopicID {
		part.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{} // not null, as in Kafka
	}
}

// fetchOrWait first reads without waiting. If it must wait, it lowers the byte limit to little more
// than the minimum, so that idle consumers reserve no memory.
func (c *call) fetchOrWait(ctx context.Context, q topics.FetchRequest) fetched {
	now, began := q, time.Now()
	now.MaxWait = 0
	got := c.fetchReserved(ctx, now)
	if q.MaxWait -= time.Since(began); q.MaxWait <= 0 || got.size() >= q.MinBytes || slices.ContainsFunc(got.results, topics.Fetched.EndsWait) {
		return got
	}
	q.MaxBytes = min(q.MaxBytes, max(2*q.MinBytes, smallResponseBytes))
	return c.fetchReserved(ctx, q)
}

// fetchReserved leaves the results' memory in c.held. When memory is short it returns less, so that
// slow reads from the bucket cannot stop consumers of recent records.
func (c *call) fetchReserved(ctx context.Context, q topics.FetchRequest) fetched {
	budget := c.conn.server.memory.responses
	c.release()
	switch {
	case q.MaxBytes <= smallResponseBytes:
	case !c.held.tryGrow(budget, int64(q.MaxBytes)*fetchCopies):
		q.MaxBytes = smallResponseBytes
	case c.conn.catchingUp:
		pool, size := &c.conn.server.buffers, q.MaxBytes+q.MaxBytes/64 // for the response's framing
		c.batches, c.frame = pool.get(size), pool.get(size)
	}
	q.MinBytes = min(q.MinBytes, q.MaxBytes)
	got := c.readBatches(ctx, q)
	size := got.size()
	need := min(int64(size)*fetchCopies, budget.size)
	if size <= max(q.MaxBytes, smallResponseBytes) {
		if c.frame == nil {
			c.held.shrink(need)
		}
		return got
	}
	// The first record exceeds the limit. Without memory for it, drop it, wait, and read it again.
	c.batches, c.frame = nil, nil // too small, and not free while the batches use them
	if c.held.release(); c.held.tryGrow(budget, need) {
		return got
	}
	clear(got.batches)
	var err error
	if c.held, err = budget.reserve(ctx, need); err != nil {
		return got
	}
	q.MaxWait = 0
	return c.readBatches(ctx, q)
}

// fetched has a result and a batch for each partition of a request.
type fetched struct {
	results []topics.Fetched
	batches []fetchedBatch
}

func (f fetched) size() (n int) {
	for i := range f.batches {
		n += len(f.batches[i].data)
	}
	return n
}

// readBatches encodes records straight from the broker's memory. Each new batch takes the space
// that the one before has not used.
func (c *call) readBatches(ctx context.Context, q topics.FetchRequest) fetched {
	batches, last := make([]fetchedBatch, len(q.Partitions)), &fetchedBatch{data: c.batches}
	q.Emit = func(i int, r topic.Record) {
		if b := &batches[i]; b.count == 0 {
			b.data, last.data = last.data[len(last.data):], slices.Clip(last.data)
			last = b
		}
		batches[i].add(&r)
	}
	results := c.topics().Fetch(ctx, q)
	for i, f := range results {
		if f.AtEnd {
			batches[i] = gapMarker(f.End-1, time.Now())
		}
	}
	return fetched{results, batches}
}
