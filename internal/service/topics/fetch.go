package topics

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/internal/state/topic"
)

// slowRound is when a fetch that has records stops reading further partitions. Clients abandon a
// request after about 10 seconds, and would then ask for the same records forever.
const slowRound = 2 * time.Second

// FetchRequest reads several partitions at their leader.
type FetchRequest struct {
	Partitions         []FetchPartition
	MinBytes, MaxBytes int
	MaxWait            time.Duration
	// Emit gets each record, with its partition's index in the request. The record's bytes are valid
	// only during the call.
	Emit func(partition int, r topic.Record)
}

// FetchPartition is where to read one partition, and how much.
type FetchPartition struct {
	Partition
	Offset   int64
	MaxBytes int
}

// Fetched is the result for one partition. Its records have consecutive offsets. The first is the
// requested one, unless that is in a gap.
type Fetched struct {
	Count int // of the emitted records
	// End is the high watermark, and Start the first offset when it was last looked up. Either is
	// -1 if it is unknown.
	Start, End int64
	// AtEnd means that only a gap is between the requested offset and End. Count is 0, and the
	// consumer must continue at End.
	AtEnd bool
	Err   error
}

// fetch is one call of Fetch.
type fetch struct {
	*Session
	req   *FetchRequest
	reads []partitionRead
	bytes int
}

// Fetch returns a result for each partition of the request, in its order. Only the response's
// first record may exceed a byte limit. The sizes include an allowance for the wire format.
// A fetch at the end of its partitions makes no request to the catalog or the bucket.
func (s *Session) Fetch(ctx context.Context, req FetchRequest) []Fetched {
	f, out := &fetch{Session: s, req: &req, reads: make([]partitionRead, len(req.Partitions))}, make([]Fetched, len(req.Partitions))
	for i, p := range req.Partitions {
		out[i].Start, out[i].End = -1, -1
		f.reads[i] = partitionRead{Service: s.Service, out: &out[i], index: i, emit: req.Emit, offset: p.Offset}
		f.reads[i].open, out[i].Err = s.openPartition(ctx, access.View, p.Partition)
	}
	if !f.round(ctx) && req.MaxWait > 0 {
		f.await(ctx)
	}
	return out
}

// round reads what is new in each partition, and reports whether the response is due.
func (f *fetch) round(ctx context.Context) (due bool) {
	began := time.Now()
	for i := range f.reads {
		r := &f.reads[i]
		if r.out.Err == nil {
			before := r.bytes
			r.limit, r.exempt = min(f.req.Partitions[i].MaxBytes, before+f.req.MaxBytes-f.bytes), f.bytes == 0
			if !r.exempt && time.Since(began) >= slowRound {
				r.limit = before
			}
			// After some records, an error is left to the next fetch.
			if err := r.run(ctx); r.out.Count == 0 {
				r.out.Err = err
			} else if err != nil {
				r.full = true
			}
			f.bytes += r.bytes - before
		}
		due = due || r.full || r.out.AtEnd || r.out.Err != nil
	}
	return due || f.bytes >= f.req.MinBytes
}

// await repeats rounds as rows become visible. It also ends when a shard moves or the process stops.
func (f *fetch) await(ctx context.Context) {
	timeout := time.NewTimer(min(f.req.MaxWait, broker.MaxWait))
	defer timeout.Stop()
	wake, subs := make(chan struct{}, 1), make([]*broker.Subscription, 0, len(f.reads))
	defer func() {
		for _, sub := range subs {
			sub.Close()
		}
	}()
	for i := range f.reads {
		open := f.reads[i].open
		sub, err := open.log.SubscribeVisible(ctx, open.stream, wake)
		if err != nil {
			f.round(ctx) // it reports the error
			return
		}
		subs = append(subs, sub)
	}
	for !f.round(ctx) && !slices.ContainsFunc(subs, (*broker.Subscription).Ended) {
		select {
		case <-wake:
			wakeup.Yield(ctx)
		case <-timeout.C:
			return
		case <-f.broker.Options().Stopping:
			return
		case <-ctx.Done():
			return
		}
	}
}
