package kafka

import (
	"context"
	"math/bits"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
)

const (
	// fetchCopies counts the batches, the space that they grow into, and the response.
	fetchCopies = 3
	// maxFetchWait bounds how long a request holds its memory.
	maxFetchWait = time.Minute
	// framingBytes covers a response's header, a topic without its name, or a partition without its records.
	framingBytes = 48
	// readCommitted is an isolation level.
	readCommitted = 1
)

func (c *call) fetch(ctx context.Context, req *kmsg.FetchRequest) *kmsg.FetchResponse {
	resp, server := kmsg.NewPtrFetchResponse(), c.conn.server
	q := topics.FetchRequest{Lacks: firstLackingCodec(req.Version, c.clientID), MinBytes: int(req.MinBytes), MaxWait: min(time.Duration(req.MaxWaitMillis)*time.Millisecond, maxFetchWait)}
	q.Committed = req.IsolationLevel == readCommitted
	q.Session, resp.ErrorCode = c.conn.fetchSession.apply(req, server.memory.sessions)
	switch {
	case q.Session != nil:
		resp.SessionID, q.MaxBytes = c.conn.fetchSession.id, q.Session.MaxBytes()
	case resp.ErrorCode != codeNone || len(req.Topics) == 0 && req.SessionID != 0:
		return resp
	default:
		listPartitions(&q, req)
		q.Session = c.conn.fetchSession.applyImplicit(&q, server.memory.sessions)
	}
	q.MaxBytes = max(min(q.MaxBytes, int(req.MaxBytes), int(server.memory.responses.size/16)), 1)
	ctx, cancel := context.WithTimeout(ctx, max(q.MaxWait, 0)+defaultTimeout)
	defer cancel()
	got, admitted := c.fetchOrWait(ctx, q)
	if !admitted {
		return c.throttleFetch(req, resp)
	}
	c.account.CountRead(int64(got.size()))
	c.conn.lastFetch, c.conn.lagging = got.size(), got.hasMore()
	size := framingBytes
	var noRecords fetchedBatch
	send := func(i int, key topics.FetchKey, f topics.Fetched) {
		batch := &noRecords
		if i >= 0 {
			batch = &got.batches[i]
		}
		if n := len(resp.Topics); n == 0 || resp.Topics[n-1].Topic != key.Topic || resp.Topics[n-1].TopicID != key.ID {
			resp.Topics, size = append(resp.Topics, kmsg.FetchResponseTopic{Topic: key.Topic, TopicID: key.ID}), size+framingBytes+len(key.Topic)
		}
		t := &resp.Topics[len(resp.Topics)-1]
		if n := len(resp.Topics); t.Partitions == nil && n <= len(req.Topics) {
			t.Partitions = make([]kmsg.FetchResponseTopicPartition, 0, len(req.Topics[n-1].Partitions))
		}
		part := server.fetchedPartition(req, key, f, batch)
		part.RecordBatches = c.splices.standIn(part.RecordBatches)
		t.Partitions, size = append(t.Partitions, part), size+framingBytes+len(part.RecordBatches)
	}
	switch {
	case q.Session == nil:
		for i, f := range got.results {
			send(i, q.Key(i), f)
		}
	case resp.SessionID == 0:
		q.Session.RespondAll(got.results, send)
	default:
		q.Session.Respond(got.results, func(i int, key topics.FetchKey) { send(i, key, got.results[i]) })
	}
	c.frame = server.buffers.get(size)
	return resp
}

func listPartitions(q *topics.FetchRequest, req *kmsg.FetchRequest) {
	for _, t := range req.Topics {
		q.Partitions = slices.Grow(q.Partitions, len(t.Partitions))
		for _, p := range t.Partitions {
			limit := max(int(p.PartitionMaxBytes), 0)
			q.Partitions = append(q.Partitions, topics.FetchPartition{Partition: topics.Partition{Topic: t.Topic, Index: p.Partition}, Offset: p.FetchOffset, MaxBytes: limit})
			if q.MaxBytes += limit; req.Version >= 13 {
				q.IDs = append(q.IDs, t.TopicID)
			}
		}
	}
}

func (s *Server) fetchedPartition(req *kmsg.FetchRequest, key topics.FetchKey, f topics.Fetched, batch *fetchedBatch) kmsg.FetchResponseTopicPartition {
	part := kmsg.NewFetchResponseTopicPartition()
	if f.Err != nil {
		if req.Version >= 13 { // for the log
			key.Topic, _ = s.stack.Topics.LastDirectory().Name(key.ID)
		}
		part.ErrorCode = s.report(kmsg.Fetch, key.Topic, readCode(f.Err), f.Err)
	}
	describeLog(&part, f, req.IsolationLevel == readCommitted)
	part.Partition, part.RecordBatches = key.Index, batch.finish()
	s.countFetched(key, min(batch.count, f.Count), len(part.RecordBatches)) // without a marker
	return part
}

// describeLog completes a partition that has its error code.
func describeLog(part *kmsg.FetchResponseTopicPartition, f topics.Fetched, committedOnly bool) {
	if f.Err != nil {
		f.Start, f.End, f.Stable = -1, -1, -1
	}
	part.HighWatermark, part.LastStableOffset, part.LogStartOffset = f.End, f.Stable, f.Start
	unknown := part.ErrorCode == codeUnknownTopicOrPartition || part.ErrorCode == codeUnknownTopicID
	if f.Err == nil && committedOnly || unknown || broker.IsDenied(f.Err) {
		part.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{} // not null, as in Kafka
	}
}

// fetchOrWait first reads without waiting. If it must wait, it lowers the byte limit to little more
// than the minimum, so that idle consumers reserve no memory. Only the first read needs one of the token's reads.
func (c *call) fetchOrWait(ctx context.Context, q topics.FetchRequest) (_ fetched, admitted bool) {
	now, began := q, time.Now()
	now.MaxWait = 0
	relayed := c.conn.link.UsesBucket()
	if relayed {
		c.beginRelayedFetch(ctx, q.MaxWait)
	}
	got, admitted := c.fetchInSlot(ctx, now, q.MaxWait-time.Since(began))
	if !admitted {
		if relayed {
			c.conn.link.LeaveWindow()
		}
		return got, false
	}
	if q.MaxWait -= time.Since(began); q.MaxWait <= 0 || got.size() >= q.MinBytes || slices.ContainsFunc(got.results, topics.Fetched.EndsWait) {
		return got, true
	}
	q.MaxBytes = min(q.MaxBytes, max(2*q.MinBytes, smallResponseBytes))
	if relayed {
		return c.waitRelayed(ctx, q, now), true
	}
	return c.fetchReserved(ctx, q), true
}

// fetchReserved leaves the results' memory in c.held. When memory is short it returns less, so that
// slow reads from the bucket cannot stop consumers of recent records.
func (c *call) fetchReserved(ctx context.Context, q topics.FetchRequest) fetched {
	budget := c.conn.server.memory.responses
	c.release()
	bufferBytes := 0
	switch {
	case q.MaxBytes <= smallResponseBytes:
	case !c.reserveRead(budget, int64(q.MaxBytes)*fetchCopies):
		q.MaxBytes = smallResponseBytes
	case c.conn.lastFetch >= smallResponseBytes/4:
		expected := 2 << bits.Len(uint(c.conn.lastFetch)) // few sizes, so that connections share the pool's buffers
		bufferBytes = min(q.MaxBytes+framingBytes, expected)
	}
	q.MinBytes = min(q.MinBytes, q.MaxBytes)
	got := c.readBatches(ctx, q, bufferBytes)
	size := got.size()
	need := min(int64(size)*fetchCopies, budget.size)
	if size <= max(q.MaxBytes, smallResponseBytes) {
		c.held.shrink(need + int64(cap(c.batches)))
		return got
	}
	// The first record exceeds the limit. Without memory for it, drop it, wait, and read it again.
	c.batches = nil // too small, and not free while the batches use it
	if c.held.release(); c.held.tryGrow(budget, need) {
		return got
	}
	clear(got.batches)
	var err error
	if c.held, err = budget.reserve(ctx, c.account, need); err != nil {
		return got
	}
	q.MaxWait = 0
	return c.readBatches(ctx, q, 0)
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

func (f fetched) hasMore() bool {
	return slices.ContainsFunc(f.results, func(r topics.Fetched) bool { return r.More })
}

// readBatches encodes records straight from the broker's memory. Each new batch takes the space
// that the one before has not used. Prepared batches are borrowed instead, and need no buffer.
func (c *call) readBatches(ctx context.Context, q topics.FetchRequest, bufferBytes int) fetched {
	var batches []fetchedBatch
	batchOf := func(i int) *fetchedBatch {
		if i >= len(batches) {
			batches = append(batches, make([]fetchedBatch, i+1-len(batches))...)
		}
		b := &batches[i]
		if b.count == 0 {
			b.server, b.lacks = c.conn.server, q.Lacks
		}
		return b
	}
	q.Borrower = &c.borrower
	q.Borrower.PutHeader = putHeader
	q.Borrower.Take = func(i int, encoded []byte, count int) {
		b := batchOf(i)
		b.data, b.count = encoded, count
	}
	last := -1
	q.Emit = func(i int, r *topic.Record) {
		b := batchOf(i)
		if b.count == 0 && last < 0 {
			c.batches = c.conn.server.buffers.get(bufferBytes)
			b.data, last = c.batches, i
		} else if b.count == 0 {
			if len(batches[last].data) >= minSplicedBytes && q.MaxWait == 0 && batches[last].codec == records.Uncompressed {
				batches[last].close() // its bytes are still in the processor's cache
			}
			used := batches[last].data
			b.data, batches[last].data, last = used[len(used):], slices.Clip(used), i
		}
		b.add(r)
	}
	results := c.topics().Fetch(ctx, q)
	batches = append(batches, make([]fetchedBatch, len(results)-len(batches))...)
	for i, f := range results {
		if err := batches[i].err; err != nil {
			results[i], batches[i] = topics.Fetched{Err: err}, fetchedBatch{}
		} else if f.Err != nil { // a revocation can follow the first records
			batches[i] = fetchedBatch{}
		} else if f.AtEnd {
			batches[i].addMarker(f.End-1, time.Now())
		} else if f.Resume > 0 {
			batches[i].addMarker(f.Resume-1, time.Now())
		}
	}
	return fetched{results, batches}
}
