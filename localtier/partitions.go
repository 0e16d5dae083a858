package localtier

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/state/txn"
	"github.com/strandline/strandline/internal/state/witness"
	"github.com/strandline/strandline/segment"
)

// topicPrefix is the recorded prefix. A writer receives it with each poll of the witness, and looks
// it up in between only for the first append that it could affect.
type topicPrefix struct {
	topic.PrefixCache
	turn chan struct{} // held during a lookup
	// lookedUp has a bit for the hash of each possible prefix that had its lookup. So streams that
	// only look like partitions cost at most 64 queries in the writer's life.
	lookedUp atomic.Uint64
}

func (t *topicPrefix) notice(w *witness.Witness) { t.Set(topic.Prefix(w.TopicPrefix())) }

// lookUp leaves a failure to the polls, because local appends must continue during a catalog outage.
func (t *topicPrefix) lookUp(ctx context.Context, cat Catalog, possible topic.Prefix) error {
	bit := uint64(1) << (xxhash.Sum64String(string(possible)) % 64)
	if t.lookedUp.Load()&bit != 0 {
		return nil
	}
	select {
	case t.turn <- struct{}{}:
		defer func() { <-t.turn }()
		wakeup.Yield(ctx)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if t.lookedUp.Load()&bit == 0 {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), markTimeout)
		defer cancel()
		if _, err := t.Load(ctx, statetable.Of(cat)); err != nil {
			bit = math.MaxUint64
		}
		t.lookedUp.Or(bit)
	}
	return nil
}

// errNewPrefix means that the writer learned the prefix during an append, which must start again.
var errNewPrefix = errors.New("the stream has become a partition")

// classify decides whether a native append goes to a partition.
func (s *shardLog) classify(ctx context.Context, q *request) (err error) {
	prefix, possible := &s.limits.prefix, topic.PrefixOf(q.stream)
	explicit, marked := false, false
	for i := range q.rows {
		if txn := q.rows[i].Txn; len(txn) > 0 {
			explicit, marked = explicit || topic.IsExplicit(txn), marked || topic.Marked(txn)
		}
	}
	switch {
	case possible == "" || prefix.Get() != "":
	case explicit || marked: // such rows must never be stored as they are in a partition
		_, err = prefix.Load(ctx, statetable.Of(s.catalog))
	default:
		err = prefix.lookUp(ctx, s.catalog, possible)
	}
	switch {
	case err != nil:
	case possible != "" && possible == prefix.Get():
		q.partition = &partitionAppend{salvaged: isSalvage(q.Producer), order: q.salvage.Order}
		if err = s.checkCompacted(ctx, q); err == nil && q.partition.salvaged {
			err = s.checkEnded(ctx, q)
		}
	case explicit:
		err = fmt.Errorf("%w: %w", ErrInvalid, topic.NoAttributes(q.stream))
	}
	return err
}

// partitionAppend is the part of a request that only an append to a partition has.
type partitionAppend struct {
	salvaged bool                   // the request's rows may have stored attributes
	order    *stranded.SalvageOrder // see request
	produced bool                   // they are new rows of this package, and all have attributes
	producer *topic.Producer        // of a produced batch, if it is idempotent
	closed   *atomic.Bool           // see topic.Batch

	transaction uint64              // see topic.Batch
	appendTime  bool                // see topic.Record
	digest      *segment.RowsDigest // set with producer
	packed      *segment.Packed     // stored in place of the rows, unless it is nil
	rest        []*request          // the batch's later parts

	// Set under the number lock.
	counter *counter
	offset  int64 // of the first row

	blocked string          // topic.Batch.Blocked
	more    bool            // topic.Batch.More
	burst   <-chan struct{} // topic.Batch.Burst
}

// stored returns the rows to number and store. The caller's rows stay as they are, so that a retry
// has the same digest.
func (a *partitionAppend) stored(rows []segment.Row) []segment.Row {
	if a.produced {
		return rows
	}
	records := make([]topic.Record, len(rows))
	for i := range rows {
		if a.salvaged {
			records[i], _ = topic.FromRow(rows[i])
		} else {
			records[i], _ = topic.FromExplicit(rows[i])
			records[i].AppendTime = false // only a topic's config sets it, which excludes older releases
		}
	}
	return topic.Rows(records, nil)
}

// setOffsets numbers the frames of an append to a partition. The number lock is held.
func (s *shardLog) setOffsets(stream string, a *partitionAppend, frames [][]segment.Row) (err error) {
	if a.closed != nil && a.closed.Load() {
		return topic.ErrClosed
	}
	if err := s.checkFence(txn.Number(a.transaction)); err != nil {
		return err
	}
	now := s.now()
	if a.counter, a.offset, err = s.counters.peek(stream, now); err != nil {
		return err
	}
	if err := s.counters.admitInOrder(a.counter, s.chain.Epoch, a.order); err != nil {
		return err
	}
	next := a.offset
	for _, rows := range frames {
		for i := range rows {
			topic.SetOffset(rows[i].Txn, next)
			if next++; a.appendTime {
				rows[i].Time = now.UnixMilli() * int64(time.Millisecond)
			}
		}
	}
	return nil
}

// Topics gives the Kafka listener access to the writer. Other programs append to and read a
// partition as a stream.
func (w *Writer) Topics() topic.Log { return partitionLog{w} }

// partitionLog implements topic.Log.
type partitionLog struct{ w *Writer }

func (l partitionLog) Prefix() *topic.PrefixCache { return &l.w.limits.prefix.PrefixCache }

func (l partitionLog) Evictions() int64 { return l.w.limits.evictions.Load() }

// check returns ErrInvalid unless a stream is a partition.
func (l partitionLog) check(ctx context.Context, stream string) error {
	prefix, err := l.Prefix().Load(ctx, statetable.Of(l.w.opts.Catalog))
	if err == nil && !prefix.Has(stream) {
		err = fmt.Errorf("%w: stream %q is not a partition of a topic", ErrInvalid, stream)
	}
	return err
}

func (l partitionLog) route(ctx context.Context, stream string) (*shardLog, error) {
	if err := l.check(ctx, stream); err != nil {
		return nil, err
	}
	return l.w.route(ctx, stream)
}

func (l partitionLog) End(ctx context.Context, stream string) (topic.End, error) {
	s, err := l.route(ctx, stream)
	if err != nil {
		return topic.End{}, err
	}
	return s.partitionEnd(ctx, stream, true)
}

func (l partitionLog) SaveEnd(ctx context.Context, stream string) error {
	s, err := l.route(ctx, stream)
	if err != nil {
		return err
	}
	end, err := s.partitionEnd(ctx, stream, false)
	if err != nil {
		return err
	}
	return topic.SaveEnd(ctx, statetable.Writable(s.catalog), stream, end)
}

func (l partitionLog) Reload(stream string) {
	for _, s := range l.w.held() {
		s.counters.drop(stream)
	}
}
