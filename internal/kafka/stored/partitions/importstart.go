package partitions

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// An imported partition whose first records were deleted starts at a saved End, which uses no seqs.
// Most partitions of a cluster are like that, so a writer saves their starts together.

const (
	// startGather is how long a start waits for the others of its request.
	startGather  = 10 * time.Millisecond
	startTimeout = 30 * time.Second
)

// pendingStart is a start that is being saved. Its partition counts as loading meanwhile, so appends
// and reads wait.
type pendingStart struct {
	topic.Start
	shard   *Shard
	counter *counter
	done    chan struct{}
	err     error
}

// startQueue has the starts that wait for a transaction.
type startQueue struct {
	mu      sync.Mutex
	waiting []*pendingStart
	running bool
}

// NewStart returns the Append for an import that is Trimmed. Once Number has accepted it, the caller
// must call SaveStart.
func NewStart(stream string, in topic.Imported) *Append {
	a := NewImport(stream, 0, nil, in.Closed)
	a.Import.start = &pendingStart{
		Start: topic.Start{Stream: stream, TopicID: in.TopicID, End: topic.End{Next: in.To, Imported: true}},
		done:  make(chan struct{}),
	}
	return a
}

// holdForStart replaces the counter of an empty partition with one that is loading. The append lock is held.
func (s *Shard) holdForStart(p *pendingStart, empty *counter) {
	s.counters.mu.Lock()
	defer s.counters.mu.Unlock()
	p.End = p.End.Following(empty.absorbed)
	p.End.Last, p.shard, p.counter = empty.absorbed.Last, s, s.counters.begin(p.Stream)
}

// SaveStart queues the start of NewStart. Its result waits until that is in the journal.
func (s *Shard) SaveStart(ctx context.Context, a *Append) (wait func(context.Context) error) {
	p, q := a.Import.start, &s.opts.Topics.starts
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waiting = append(q.waiting, p); !q.running {
		q.running = true
		go q.run(wakeup.Of(ctx).Start(dbsession.Detach(ctx), "start "+p.Stream), s.opts.State)
	}
	return func(ctx context.Context) error {
		select {
		case <-p.done:
			return p.err
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", topic.ErrUncertain, context.Cause(ctx))
		}
	}
}

func (q *startQueue) run(ctx context.Context, state catalog.StateStore) {
	_ = wakeup.Sleep(ctx, startGather) // ctx never ends
	for page := q.take(); len(page) > 0; page = q.take() {
		starts := make([]*topic.Start, len(page))
		for i, p := range page {
			starts[i] = &p.Start
		}
		err := saveStarts(ctx, state, starts)
		for _, p := range page {
			p.finish(err)
		}
	}
}

func (q *startQueue) take() (page []*pendingStart) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := min(len(q.waiting), topic.Page)
	page, q.waiting, q.running = q.waiting[:n], q.waiting[n:], n > 0
	return page
}

// saveStarts is like saveGap: if the journal entry fails, the partition's next load writes it.
func saveStarts(ctx context.Context, state catalog.StateStore, starts []*topic.Start) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := journal.Batch(ctx, func(ctx context.Context) error { return topic.SaveStarts(ctx, state, starts) }); err != nil {
		return err
	}
	ends := map[string]topic.End{}
	for _, s := range starts {
		if s.Refused == nil {
			s.End.Journaled = true
			ends[s.Stream] = s.End
		}
	}
	return topic.SaveGaps(ctx, state, ends)
}

func (p *pendingStart) finish(err error) {
	defer close(p.done)
	defer p.shard.counters.abandon(p.Stream, p.counter)
	switch {
	case err != nil:
		p.err = fmt.Errorf("%w: save the first offset of stream %q: %w", topic.ErrUncertain, p.Stream, err)
	case p.Refused != nil:
		p.err = fmt.Errorf("stream %q cannot start at offset %d: %w", p.Stream, p.End.Next, p.Refused)
	default:
		p.shard.counters.finish(p.counter, p.End, p.shard.opts.Now())
	}
}
