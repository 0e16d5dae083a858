package broker

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

const (
	// queuePageBytes is the size at which a queue's page is complete.
	queuePageBytes = 128 << 10
	// queuedRowBytes is what a row costs besides its bytes.
	queuedRowBytes = 128
	// Every queue may hold one page. It reads further ahead while its consumer and the process are below these limits.
	consumerQueueBytes = 4 << 20
	processQueueBytes  = 32 << 20
	// scansPerConsumer is low, because a scan with less memory downloads a pack more often.
	scansPerConsumer = 2
)

// prefixQueues reads several chains for one consumer of a prefix, each in a goroutine that outlives the
// consumer's requests. A waiting consumer thus keeps its requests to the owners, and one that is
// catching up keeps its scans. One goroutine at a time may call the methods.
type prefixQueues struct {
	byChain map[segment.Chain]*prefixQueue
	wake    chan struct{} // signalled when a queue has rows or has ended
	scans   chan struct{}
	running sync.WaitGroup
	turn    int // rotates the chain that a batch starts with

	mu      sync.Mutex // guards bytes, and the state of each queue
	bytes   int64
	process *atomic.Int64
}

func (b *Broker) newPrefixQueues() *prefixQueues {
	return &prefixQueues{
		byChain: map[segment.Chain]*prefixQueue{}, wake: make(chan struct{}, 1),
		scans: make(chan struct{}, scansPerConsumer), process: &b.queuedBytes,
	}
}

// prefixQueue has the rows that one prefixTail has read ahead.
type prefixQueue struct {
	all   *prefixQueues
	chain segment.Chain
	stop  context.CancelFunc
	room  chan struct{}
	state queueState

	// Only the consumer uses these.
	from streamops.ShardPosition // where the first page begins
	seen queueState              // as of the last snapshot

	// Only the goroutine uses these.
	filling queuePage
	buffer  []byte // for the bytes of rows
}

type queueState struct {
	pages    []queuePage
	passed   streamops.ShardPosition // follows all pages
	passedAt time.Time
	end      tailEnd
	err      error
	skipped  bool
	stopped  bool
}

// queuePage has rows of one history.
type queuePage struct {
	rows   []Row
	end    streamops.ShardPosition
	bytes  int64
	queued time.Time
}

func signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// start runs a read into a new queue.
func (qs *prefixQueues) start(ctx context.Context, t *prefixTail) {
	chain, cursor := t.query.Chain, t.query.Cursor
	q := &prefixQueue{all: qs, chain: chain, room: make(chan struct{}, 1)}
	t.scans, q.from, q.state.passed, q.seen.passed = qs.scans, cursor.At, cursor.At, cursor.At
	cursor.Passed = q.passed
	if t.query.SkipLost {
		cursor.Skipped = func() { qs.locked(func() { q.state.skipped = true }) }
	}
	ctx, q.stop = context.WithCancel(wakeup.Of(ctx).Start(context.Background(), "chain "+chain.String()))
	qs.byChain[chain] = q
	qs.running.Go(func() {
		wakeup.Yield(ctx)
		end, err := t.run(ctx, func(row *Row, read *chainread.Read) error { return q.add(ctx, row, read) })
		qs.locked(func() { q.state.end, q.state.err = end, err })
		signal(qs.wake)
	})
}

func (qs *prefixQueues) locked(f func()) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	f()
}

func (qs *prefixQueues) countLocked(bytes int64) {
	qs.bytes += bytes
	qs.process.Add(bytes)
}

// drop discards a queue. Its goroutine ends soon after.
func (qs *prefixQueues) drop(q *prefixQueue) {
	delete(qs.byChain, q.chain)
	q.stop()
	qs.locked(func() {
		for _, p := range q.state.pages {
			qs.countLocked(-p.bytes)
		}
		q.state.pages, q.state.stopped = nil, true
	})
}

func (qs *prefixQueues) dropAll() {
	for _, q := range qs.inOrder() {
		qs.drop(q)
	}
}

func (qs *prefixQueues) close() {
	qs.dropAll()
	qs.running.Wait()
}

func (qs *prefixQueues) inOrder() []*prefixQueue {
	queues := make([]*prefixQueue, 0, len(qs.byChain))
	for _, q := range qs.byChain {
		queues = append(queues, q)
	}
	slices.SortFunc(queues, func(a, b *prefixQueue) int { return int(a.chain.Shard) - int(b.chain.Shard) })
	return queues
}

// snapshot fixes what the consumer sees of each queue until the next call.
func (qs *prefixQueues) snapshot() {
	select {
	case <-qs.wake:
	default:
	}
	qs.locked(func() {
		for _, q := range qs.byChain {
			q.seen = q.state
		}
	})
}

// takenRows is one queue's part of a batch.
type takenRows struct {
	queue  *prefixQueue
	rows   [][]Row
	queued time.Time // when the oldest was read
}

func (t *takenRows) eachRow(yield func(stream string, seq segment.Seq) bool) {
	for _, rows := range t.rows {
		for i := range rows {
			if !yield(rows[i].Stream, rows[i].Seq) {
				return
			}
		}
	}
}

// take removes up to limit rows of the snapshot. They may have been deleted since they were read; see anyDeleted.
func (qs *prefixQueues) take(limit int) (batch []takenRows) {
	queues := qs.inOrder()
	qs.turn++
	for i := range queues {
		q := queues[(qs.turn+i)%len(queues)]
		if limit == 0 || q.drained() {
			continue
		}
		taken := takenRows{queue: q, queued: q.seen.pages[0].queued}
		for limit > 0 && !q.drained() {
			some := q.takePage(limit)
			taken.rows, limit = append(taken.rows, some), limit-len(some)
		}
		batch = append(batch, taken)
	}
	for _, q := range queues {
		signal(q.room)
	}
	return batch
}

// anyDeleted reports whether a batch has a row that was deleted, trimmed, erased or expired before the call.
func (b *Broker) anyDeleted(ctx context.Context, batch []takenRows) (bool, error) {
	deleted := b.rows.NewDeletedRows()
	for i := range batch {
		taken := &batch[i]
		// A takeover can move a queue back, so each page may start with the lowest seq.
		first := slices.MinFunc(taken.rows, func(a, b []Row) int { return cmp.Compare(a[0].Seq, b[0].Seq) })[0].Seq
		found, err := deleted.HasAny(ctx, taken.queue.chain, first, taken.eachRow)
		if err != nil {
			return false, err
		}
		if found {
			return true, nil
		}
	}
	return false, nil
}

func (q *prefixQueue) takePage(limit int) []Row {
	q.all.mu.Lock()
	defer q.all.mu.Unlock()
	page := &q.state.pages[0]
	rows := page.rows[:min(limit, len(page.rows))]
	if page.rows = page.rows[len(rows):]; len(page.rows) > 0 {
		q.from = page.end.In(page.end.Term, rows[len(rows)-1].Seq+1)
		return rows
	}
	q.from = page.end
	q.all.countLocked(-page.bytes)
	*page = queuePage{}
	if q.state.pages, q.seen.pages = q.state.pages[1:], q.seen.pages[1:]; len(q.seen.pages) == 0 {
		q.from = q.seen.passed
	}
	return rows
}

// drained reports whether the snapshot has no row left.
func (q *prefixQueue) drained() bool { return len(q.seen.pages) == 0 }

// takeSkipped reports whether the queue has skipped rows since the last call.
func (q *prefixQueue) takeSkipped() (skipped bool) {
	q.all.locked(func() { skipped, q.state.skipped = q.state.skipped, false })
	return skipped
}

// add copies the row that a read has just delivered.
func (q *prefixQueue) add(ctx context.Context, row *Row, read *chainread.Read) error {
	size := len(row.Txn) + len(row.Payload)
	if size > cap(q.buffer)-len(q.buffer) {
		q.buffer = make([]byte, 0, max(size, int(min(2*q.filling.bytes, queuePageBytes/4))))
	}
	kept := *row
	kept.Txn, kept.Payload = q.keep(row.Txn), q.keep(row.Payload)
	q.filling.rows = append(q.filling.rows, kept)
	if q.filling.bytes += int64(size + queuedRowBytes); q.filling.bytes < queuePageBytes {
		return nil
	}
	rows := len(q.filling.rows)
	err := q.passed(ctx, read.Position())
	q.filling.rows = make([]Row, 0, rows) // the next page is probably as long
	return err
}

func (q *prefixQueue) keep(b []byte) []byte {
	if len(b) == 0 {
		return b[:0:0]
	}
	q.buffer = append(q.buffer, b...)
	return q.buffer[len(q.buffer)-len(b) : len(q.buffer) : len(q.buffer)]
}

// passed completes the current page, and then waits until there is room for another.
func (q *prefixQueue) passed(ctx context.Context, at streamops.ShardPosition) error {
	page := q.filling
	q.filling, page.end, page.queued = queuePage{}, at, time.Now()
	q.all.locked(func() {
		q.state.passed, q.state.passedAt = at, page.queued
		if len(page.rows) > 0 && !q.state.stopped {
			q.state.pages = append(q.state.pages, page)
			q.all.countLocked(page.bytes)
		}
	})
	if len(page.rows) == 0 {
		return nil
	}
	for signal(q.all.wake); !q.hasRoom(); wakeup.Yield(ctx) {
		select {
		case <-q.room:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (q *prefixQueue) hasRoom() bool {
	q.all.mu.Lock()
	defer q.all.mu.Unlock()
	return len(q.state.pages) == 0 || q.all.bytes < consumerQueueBytes && q.all.process.Load() < processQueueBytes
}
