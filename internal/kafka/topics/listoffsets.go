package topics

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// The special timestamps of ListOffset.
const (
	Latest      int64 = -1
	Earliest    int64 = -2
	LargestTime int64 = -3
)

const (
	// maxLookups bounds the lookups of one request, and those of a process that read rows.
	maxLookups = 32
	// lookupStall is how long a request that has some offsets waits for one more.
	lookupStall = 3 * time.Second
)

// OffsetLookup has the arguments and the results of one ListOffset.
type OffsetLookup struct {
	Partition
	Timestamp          int64
	Committed          bool // the partition ends at its last stable offset
	Offset, RecordTime int64
	Err                error
}

// ListOffsets fills in the results. Lookups that stall fail instead of withholding the others.
// Clients repeat only those, which then have the whole time of a request.
func (s *Session) ListOffsets(ctx context.Context, lookups []*OffsetLookup) {
	if len(lookups) == 1 && s.listLone(ctx, lookups[0]) {
		return
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(math.MaxInt64, func() { cancel(context.DeadlineExceeded) })
	defer stalled.Stop()
	partitions := make([]Partition, len(lookups))
	for i, l := range lookups {
		partitions[i] = l.Partition
	}
	s = s.preload(ctx, toListOffsets, partitions, lookupTime)
	if lookups = s.listStarts(ctx, lookups); len(lookups) < len(partitions) {
		stalled.Reset(s.broker.Delays().ForCatalog(lookupStall))
	}
	outcomes := &freshOutcomes{Service: s.Service}
	var next atomic.Int64
	var workers sync.WaitGroup
	for range min(len(lookups), maxLookups) {
		workers.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(lookups)); i = next.Add(1) - 1 {
				if lookups[i].run(ctx, s, outcomes); lookups[i].Err == nil {
					stalled.Reset(s.broker.Delays().ForCatalog(lookupStall))
				}
			}
		})
	}
	workers.Wait()
}

// listStarts fills in the first offsets that can be found together, and returns the other lookups.
func (s *Session) listStarts(ctx context.Context, lookups []*OffsetLookup) (left []*OffsetLookup) {
	grant, err := s.caller.Grant(toListOffsets)
	opened := make([]*partition, len(lookups))
	for i, l := range lookups {
		s.mu.Lock()
		p := s.partitions[l.Partition]
		s.mu.Unlock()
		if err == nil && l.Timestamp == Earliest && p != nil && grant.Allows(p.target()) && p.log == s.broker.StreamLog(p.stream) {
			opened[i] = p
		}
	}
	for i, offset := range s.starts(ctx, opened) {
		l := lookups[i]
		if l.Offset, l.RecordTime, l.Err = offset, -1, nil; offset < 0 {
			left = append(left, l)
		}
	}
	return left
}

func (l *OffsetLookup) run(ctx context.Context, s *Session, outcomes *freshOutcomes) {
	defer confinePanic(&l.Err)
	l.Offset, l.RecordTime, l.Err = s.ListOffset(ctx, l.Partition, l.Timestamp)
	if l.Err != nil || !l.Committed || l.Timestamp == Earliest {
		return
	}
	var st stability
	open, err := s.openPartition(ctx, toListOffsets, l.Partition)
	if err == nil {
		st, err = outcomes.awaitStability(ctx, open)
	}
	// As in Kafka, a time can find an aborted record.
	if l.Err = err; err == nil && l.Timestamp == Latest {
		l.Offset = st.offset
	} else if err != nil || l.Offset >= st.offset {
		l.Offset, l.RecordTime = -1, -1
	}
}

// ListOffset returns the first record whose time is at least timestamp, in Unix milliseconds. Both
// results are -1 if there is none. For Earliest and Latest, the returned timestamp is -1.
func (s *Session) ListOffset(ctx context.Context, p Partition, timestamp int64) (offset, recordTime int64, _ error) {
	open, err := s.openPartition(ctx, toListOffsets, p)
	if err != nil {
		return -1, -1, err
	}
	v, err := open.view(ctx)
	switch {
	case err != nil:
		return -1, -1, err
	case timestamp == Latest:
		return v.end.Next, -1, nil
	case timestamp == Earliest:
		if offset, err = s.start(ctx, open, &v); Unreadable(err) {
			// Clients repeat a failed lookup forever, but report the failure of a fetch from here.
			return max(open.knownFirst().offset, 0), -1, nil
		}
		return offset, -1, err
	case timestamp < LargestTime:
		return -1, -1, fmt.Errorf("%w: timestamp %d: use a time, -1 for the end, -2 for the start or -3 for the largest time", broker.ErrInvalid, timestamp)
	}
	found := timedOffset{-1, -1}
	err = s.lookUp(ctx, open, timestamp, func() (err error) {
		if timestamp == LargestTime {
			found, err = s.largestTime(ctx, &v)
		} else {
			found, err = v.firstSince(ctx, timestamp)
		}
		return err
	})
	return found.offset, found.millis, err
}

// admitLookups waits until n more searches may read rows.
func (s *Service) admitLookups(ctx context.Context, n int64) error {
	if s.lookups.TryAcquire(n) {
		return nil
	}
	if err := s.lookups.Acquire(ctx, n); err != nil {
		return err
	}
	wakeup.Yield(ctx)
	return nil
}

// lookUp runs a search that reads rows.
func (s *Service) lookUp(ctx context.Context, p *partition, timestamp int64, search func() error) error {
	return p.unlessLost(readKey{lookup: true, at: timestamp}, func() error {
		if err := s.admitLookups(ctx, 1); err != nil {
			return err
		}
		defer s.lookups.Release(1)
		return search()
	})
}

// timedOffset is a record's offset and time. Both are -1 for none.
type timedOffset struct{ offset, millis int64 }

// rowsSince selects every record with at least a timestamp. Distant timestamps share row times, so it
// can also select some earlier ones.
func rowsSince(millis int64) coldload.Bounds {
	return coldload.Bounds{Since: time.Unix(0, records.LeastRowTime(millis))}
}

func (v *partitionView) firstSince(ctx context.Context, millis int64) (timedOffset, error) {
	none := timedOffset{-1, -1}
	at, timestamp, found, err := v.firstRow(ctx, segment.Pos{}, rowsSince(millis))
	if err != nil || !found {
		return none, err
	}
	if timestamp >= millis {
		return timedOffset{at.offset, timestamp}, nil
	}
	for row, err := range v.Rows(ctx, segment.Pos{}, rowsSince(millis)) {
		if chainread.IsAbsent(err) {
			break
		}
		if err != nil {
			return none, err
		}
		rec, numbered := topic.FromRow(row.Row)
		if numbered && rec.Timestamp() >= millis {
			return timedOffset{rec.Offset, rec.Timestamp()}, nil
		}
	}
	return none, nil
}

// largestTime starts from the largest time in the catalog, so it downloads few chunks.
func (s *Service) largestTime(ctx context.Context, v *partitionView) (timedOffset, error) {
	best := timedOffset{-1, -1}
	since, err := s.largestPublishedTime(ctx, v)
	if err == nil {
		best, err = v.firstSince(ctx, since)
	}
	if err != nil || best.millis == math.MaxInt64 {
		return best, err
	}
	largest := best.millis
	for row, err := range v.Rows(ctx, segment.Pos{}, rowsSince(largest+1)) {
		if chainread.IsAbsent(err) {
			break
		} else if err != nil {
			return timedOffset{-1, -1}, err
		}
		rec, _ := topic.FromRow(row.Row)
		largest = max(largest, rec.Timestamp())
	}
	if largest == best.millis {
		return best, nil
	}
	return v.firstSince(ctx, largest)
}

// largestPublishedTime considers the refs of which every row is in the view.
func (s *Service) largestPublishedTime(ctx context.Context, v *partitionView) (millis int64, _ error) {
	err := s.eachRef(ctx, []catalog.Stream{{Name: v.stream, Last: v.end.Last}}, func(r *catalog.Ref, first segment.Seq) {
		if first == r.First && !v.end.Last.Less(r.LastPos()) {
			millis = max(millis, records.EstimateTimestamp(r.MaxTime))
		}
	})
	return millis, err
}
