package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

// partitionLog is a partition in one cluster.
type partitionLog interface {
	// offset returns the result of ListOffsets.
	offset(ctx context.Context, timestamp int64, isolation int8) (int64, error)
	// fetch returns committed records, possibly none, and a greater offset at which to continue.
	fetch(ctx context.Context, offset int64) (records []*kgo.Record, next int64, err error)
}

// reader reads the committed records that a partition had when it was opened. After an error it
// returns no more, so check err before using any result.
type reader struct {
	log                   partitionLog
	timed                 bool // whether timestamps are compared
	start, end, stableEnd int64
	err                   error

	fetched  []*kgo.Record
	position int64 // of the next fetch
}

func openReader(ctx context.Context, log partitionLog, timed bool) *reader {
	r := &reader{log: log, timed: timed}
	r.start = r.offset(ctx, kafkaclient.Earliest, kafkaclient.ReadUncommitted)
	r.end = r.offset(ctx, kafkaclient.Latest, kafkaclient.ReadUncommitted)
	r.stableEnd = min(r.end, r.offset(ctx, kafkaclient.Latest, kafkaclient.ReadCommitted))
	return r
}

func (r *reader) offset(ctx context.Context, timestamp int64, isolation int8) (offset int64) {
	if r.err == nil {
		offset, r.err = r.log.offset(ctx, timestamp, isolation)
	}
	return offset
}

func (r *reader) seek(offset int64) *reader {
	r.fetched, r.position = nil, max(r.start, offset)
	return r
}

// next returns nil at the end.
func (r *reader) next(ctx context.Context) *kafkaclient.Record {
	for r.err == nil && len(r.fetched) == 0 && r.position < r.stableEnd {
		r.fetched, r.position, r.err = r.log.fetch(ctx, r.position)
	}
	if r.err != nil || len(r.fetched) == 0 || r.fetched[0].Offset >= r.stableEnd {
		return nil
	}
	first := r.fetched[0]
	r.fetched = r.fetched[1:]
	return kafkaclient.NewRecord(first, r.timed)
}

// findNext returns the next match, or nil.
func (r *reader) findNext(ctx context.Context, wanted *kafkaclient.Record) *kafkaclient.Record {
	for {
		if found := r.next(ctx); found == nil || wanted.Matches(found) {
			return found
		}
	}
}

// findFirst returns the first match in the partition, or nil.
func (r *reader) findFirst(ctx context.Context, wanted *kafkaclient.Record) *kafkaclient.Record {
	from := r.start
	if wanted.Content.Timestamp >= 0 {
		from = r.offset(ctx, wanted.Content.Timestamp, kafkaclient.ReadCommitted)
	}
	return r.seek(from).findNext(ctx, wanted)
}

// lastBefore returns the last record before an offset, or nil.
func (r *reader) lastBefore(ctx context.Context, end int64) (last *kafkaclient.Record) {
	for step := int64(16); last == nil && end > r.start; end, step = end-step, 2*step {
		for found := r.seek(end - step).next(ctx); found != nil && found.Offset < end; found = r.next(ctx) {
			last = found
		}
	}
	return last
}
