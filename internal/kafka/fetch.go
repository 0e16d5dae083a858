package kafka

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
)

const (
	// smallFetchBytes may be fetched without a reservation.
	smallFetchBytes = 32 << 10
	// fetchCopies counts the records, their batches and the response.
	fetchCopies = 3
	// maxFetchWait bounds how long a request holds its memory.
	maxFetchWait = time.Minute
)

func (c *call) fetch(ctx context.Context, req *kmsg.FetchRequest) *kmsg.FetchResponse {
	resp := kmsg.NewPtrFetchResponse() // session ID 0 declines a fetch session
	if req.SessionID != 0 && req.SessionEpoch > 0 {
		resp.ErrorCode = codeFetchSessionIDNotFound
		return resp
	}
	q := broker.FetchRequest{MinBytes: int(req.MinBytes), MaxWait: min(time.Duration(req.MaxWaitMillis)*time.Millisecond, maxFetchWait)}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			limit := max(int(p.PartitionMaxBytes), 0)
			q.Partitions = append(q.Partitions, broker.FetchPartition{Partition: broker.Partition{Topic: t.Topic, Index: p.Partition}, Offset: p.FetchOffset, MaxBytes: limit})
			q.MaxBytes += limit
		}
	}
	q.MaxBytes = max(min(q.MaxBytes, int(req.MaxBytes), int(c.conn.server.memory.fetched.size/16)), 1)
	ctx, cancel := context.WithTimeout(ctx, max(q.MaxWait, 0)+defaultTimeout)
	defer cancel()
	results := c.fetchOrWait(ctx, q)
	size := fetchedBytes(results)
	c.conn.catchingUp = size > max(q.MaxBytes/2, smallFetchBytes)
	batches := slices.Grow(c.buffers.batches, size)
	for _, t := range req.Topics {
		out := kmsg.FetchResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			f := results[0]
			results = results[1:]
			part := kmsg.NewFetchResponseTopicPartition()
			part.Partition, part.ErrorCode = p.Partition, c.conn.server.report(kmsg.Fetch, t.Topic, readCode(f.Err), f.Err)
			part.HighWatermark, part.LastStableOffset, part.LogStartOffset = f.End, f.End, f.Start
			part.RecordBatches = []byte{} // some clients reject null
			if start := len(batches); f.Err == nil && len(f.Records) > 0 {
				batches = appendBatches(batches, f.Records)
				part.RecordBatches = batches[start:]
				c.conn.server.stats.fetched.Add(int64(len(f.Records)))
			}
			out.Partitions = append(out.Partitions, part)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// fetchOrWait first reads without waiting. If it must wait, it lowers the byte limit to little more
// than the minimum, so that idle consumers reserve no memory.
func (c *call) fetchOrWait(ctx context.Context, q broker.FetchRequest) []broker.Fetched {
	now := q
	now.MaxWait = 0
	results := c.fetchReserved(ctx, now)
	failed := slices.ContainsFunc(results, func(f broker.Fetched) bool { return f.Err != nil })
	if failed || q.MaxWait <= 0 || fetchedBytes(results) >= q.MinBytes {
		return results
	}
	q.MaxBytes = min(q.MaxBytes, max(2*q.MinBytes, smallFetchBytes))
	return c.fetchReserved(ctx, q)
}

// fetchReserved leaves the results' memory in c.held. When memory is short it returns less, so that
// slow reads from the bucket cannot stop consumers of recent records.
func (c *call) fetchReserved(ctx context.Context, q broker.FetchRequest) []broker.Fetched {
	budget := c.conn.server.memory.fetched
	c.release()
	switch {
	case q.MaxBytes <= smallFetchBytes:
	case !c.held.tryGrow(budget, int64(q.MaxBytes)*fetchCopies):
		q.MaxBytes = smallFetchBytes
	case c.conn.catchingUp:
		c.buffers = c.conn.server.buffers.get(q.MaxBytes)
		q.Buffer = c.buffers.records
	}
	q.MinBytes = min(q.MinBytes, q.MaxBytes)
	results := c.session.Fetch(ctx, q)
	size := fetchedBytes(results)
	need := min(int64(size)*fetchCopies, budget.size)
	if size <= max(q.MaxBytes, smallFetchBytes) {
		if q.Buffer == nil {
			c.held.shrink(need)
		}
		return results
	}
	// The first record exceeds the limit. Without memory for it, drop it, wait, and read it again.
	c.buffers, q.Buffer = fetchBuffers{}, nil // too small, and not free while results uses them
	if c.held.release(); c.held.tryGrow(budget, need) {
		return results
	}
	for i := range results {
		results[i].Records = nil
	}
	var err error
	if c.held, err = budget.reserve(ctx, need); err != nil {
		return results
	}
	q.MaxWait = 0
	return c.session.Fetch(ctx, q)
}

func fetchedBytes(results []broker.Fetched) (n int) {
	for _, f := range results {
		n += batchBytes(f.Records)
	}
	return n
}

func (c *call) listOffsets(ctx context.Context, req *kmsg.ListOffsetsRequest) *kmsg.ListOffsetsResponse {
	resp := kmsg.NewPtrListOffsetsResponse()
	for _, t := range req.Topics {
		out := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			part := kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, Offset: -1, Timestamp: -1, LeaderEpoch: -1}
			if p.Timestamp < broker.Earliest { // the special timestamps of later versions
				part.ErrorCode = codeUnsupportedVersion
			} else if offset, at, err := c.session.ListOffset(ctx, broker.Partition{Topic: t.Topic, Index: p.Partition}, p.Timestamp); err != nil {
				part.ErrorCode = c.conn.server.report(kmsg.ListOffsets, t.Topic, readCode(err), err)
			} else {
				part.Offset, part.Timestamp = offset, at
			}
			out.Partitions = append(out.Partitions, part)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}
