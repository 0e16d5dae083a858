package localtier

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/statetable"
	"github.com/strandline/strandline/internal/topic"
	"github.com/strandline/strandline/segment"
)

// partitionsEvery is how often a writer looks for the topic prefix or, once there is one, for
// ends to save.
const partitionsEvery = 5 * time.Second

// topicPrefix is the recorded prefix, once a writer has seen it.
type topicPrefix struct{ known atomic.Pointer[topic.Prefix] }

func (t *topicPrefix) get() topic.Prefix {
	if p := t.known.Load(); p != nil {
		return *p
	}
	return ""
}

func (t *topicPrefix) set(p topic.Prefix) {
	if p != "" {
		t.known.Store(new(p))
	}
}

func (t *topicPrefix) has(stream string) bool {
	p := t.known.Load()
	return p != nil && p.Has(stream)
}

func (t *topicPrefix) refresh(ctx context.Context, cat Catalog) error {
	if t.known.Load() != nil {
		return nil
	}
	p, err := topic.LoadPrefix(ctx, statetable.Of(cat))
	t.set(p)
	return err
}

// errNewPrefix means that the writer learned the prefix during an append, which must start again.
var errNewPrefix = errors.New("the stream has become a partition")

// classify decides whether a native append goes to a partition.
func (s *shardLog) classify(ctx context.Context, q *request) error {
	prefix := &s.limits.prefix
	explicit, marked := false, false
	for i := range q.rows {
		if txn := q.rows[i].Txn; len(txn) > 0 {
			explicit, marked = explicit || topic.IsExplicit(txn), marked || topic.Marked(txn)
		}
	}
	// Such rows must not be stored as they are if the prefix was just recorded.
	if explicit || marked {
		if err := prefix.refresh(ctx, s.catalog); err != nil {
			return err
		}
	}
	switch {
	case prefix.has(q.stream):
		q.partition = &partitionAppend{salvaged: isSalvage(q.Producer)}
	case explicit:
		return fmt.Errorf("%w: %w", ErrInvalid, topic.NoAttributes(q.stream))
	}
	return nil
}

// partitionAppend is the part of a request that only an append to a partition has.
type partitionAppend struct {
	salvaged bool            // the request's rows may have stored attributes
	produced bool            // they are new rows of this package, and all have attributes
	producer *topic.Producer // of a produced batch, if it is idempotent

	// Set under the number lock.
	counter *counter
	offset  int64 // of the first row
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
		}
	}
	return topic.Rows(records, nil)
}

// setOffsets numbers the frames of an append to a partition. The number lock is held.
func (s *shardLog) setOffsets(stream string, a *partitionAppend, frames [][]segment.Row) (err error) {
	if a.counter, a.offset, err = s.counters.peek(stream, s.now()); err != nil {
		return err
	}
	next := a.offset
	for _, rows := range frames {
		for i := range rows {
			topic.SetOffset(rows[i].Txn, next)
			next++
		}
	}
	return nil
}

func (w *Writer) partitionLoop(ctx context.Context) {
	for failing := false; pause(ctx, partitionsEvery); {
		err := w.limits.prefix.refresh(ctx, w.opts.Catalog)
		for _, s := range w.held() {
			if err == nil && s.stoppedBy() == nil {
				err = s.saveEnds(ctx, quietTime)
			}
		}
		// The lease reports an outage.
		if err != nil && ctx.Err() == nil && !failing && !errors.Is(err, catalog.ErrUnavailable) {
			w.opts.Logger.Warn("cannot read or save the state of topics; retrying", "error", err)
		}
		failing = err != nil
	}
}

// Topics gives the Kafka listener access to the writer. Other programs append to and read a
// partition as a stream.
func (w *Writer) Topics() topic.Log { return partitionLog{w} }

// partitionLog implements topic.Log.
type partitionLog struct{ w *Writer }

func (l partitionLog) Prefix() topic.Prefix { return l.w.limits.prefix.get() }

func (l partitionLog) UsePrefix(p topic.Prefix) { l.w.limits.prefix.set(p) }

func (l partitionLog) Evictions() int64 { return l.w.limits.evictions.Load() }

// check returns ErrInvalid unless a stream is a partition.
func (l partitionLog) check(ctx context.Context, stream string) error {
	err := l.w.limits.prefix.refresh(ctx, l.w.opts.Catalog)
	if err == nil && !l.w.limits.prefix.has(stream) {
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

func (l partitionLog) AwaitVisible(ctx context.Context, shard segment.Shard, seq segment.Seq) (segment.Seq, error) {
	return l.w.awaitVisible(ctx, shard, seq)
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

func (l partitionLog) Restart(ctx context.Context, stream string) error {
	s, err := l.route(ctx, stream)
	if err != nil {
		return err
	}
	finder, err := s.finder(ctx)
	if err != nil {
		return err
	}
	defer s.counters.drop(stream) // also after an error, which may have left the record changed
	return finder.Restart(ctx, stream)
}
