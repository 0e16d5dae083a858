package localtier

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// publishingUnit is the memory for large uploads per Config.Publishing.
	publishingUnit = 128 << 20
	// maxUploadCost is the part buffers of one upload, however large its segment is.
	maxUploadCost = 80 << 20
	// streamUploadCost is what each stream adds to a large upload: its chunk, its ref, and the garbage of both.
	streamUploadCost = 2 << 10
	// Segments up to smallSlot have their own budget, so that shared acknowledgements do
	// not wait for another shard's backlog. At minUploadCost each, 128 are in flight.
	smallSlot     = 1 << 20
	smallBudget   = 32 << 20
	minUploadCost = 256 << 10
	// Segments of these sizes take turns to be compressed. Smaller ones take about a millisecond,
	// and larger ones are sent while they are compressed.
	minQueuedEncode, maxQueuedEncode = 128 << 10, 4 << 20
	// maxAhead is how many slots a shard uploads in addition to the next one.
	maxAhead = 3
	// maxSending is how many of those send parts at once. If all did, they would finish together
	// and leave the network idle while they are completed and the next ones are prepared.
	maxSending = 2
)

// uploadBudget bounds the segment bytes that a writer's shards upload at once.
type uploadBudget struct {
	small, large, encoders *semaphore.Weighted
	helpers                *semaphore.Weighted // cores that compress large slots in turn, or as second goroutines
	queuedFrom             int64
}

func newUploadBudget(publishing int) uploadBudget {
	halfOfCores := int64(max(1, runtime.GOMAXPROCS(0)/2))
	return uploadBudget{
		queuedFrom: minQueuedEncode,
		small:      semaphore.NewWeighted(smallBudget),
		large:      semaphore.NewWeighted(int64(min(publishing, 1<<20)) * publishingUnit),
		helpers:    semaphore.NewWeighted(halfOfCores),
		encoders:   semaphore.NewWeighted(halfOfCores),
	}
}

// encode writes a slot to w. Evenly loaded shards reach their segment age together, and appends
// would wait for seconds if all of them were compressed at once, so half of the cores stay free.
// A slot that fits one part waits for no request here.
func (b uploadBudget) encode(ctx context.Context, bundle *segment.Bundle, w *objstore.Writer, o segment.BundleOptions) (*segment.Footer, error) {
	if n := bundle.Identity().Length; n >= b.queuedFrom && n <= min(maxQueuedEncode, w.PartSize()/2) {
		if err := b.encoders.Acquire(ctx, 1); err != nil {
			return nil, err
		}
		defer b.encoders.Release(1)
	}
	return bundle.WriteTo(w, o)
}

// flushHelper gives a slot a second core whenever its shard has no open segment. That shortens a
// flush, also for slots whose upload began before it, and does not delay the shard's appends.
type flushHelper struct {
	log   interface{ State() wal.State }
	cores *semaphore.Weighted
}

func (h flushHelper) TryGo(work func()) bool {
	if h.log.State().Open || !h.cores.TryAcquire(1) {
		return false
	}
	go func() {
		defer h.cores.Release(1)
		work()
	}()
	return true
}

// awaitTurn leaves half of the cores to appends while large slots are compressed, as encode does for smaller
// ones. A slot does not wait if its shard is being flushed, or has fallen behind its appends.
func (h flushHelper) awaitTurn(ctx context.Context, id segment.ID) (done func()) {
	state := h.log.State()
	keepsUp := state.Open && state.Segment == id+1
	if !keepsUp {
		return func() {}
	}
	if h.cores.Acquire(ctx, 1) != nil {
		return func() {} // the upload fails at its next write
	}
	return func() { h.cores.Release(1) }
}

func (b uploadBudget) of(seg wal.SealedSegment, streams int) (pool *semaphore.Weighted, cost int64) {
	if seg.Bytes <= smallSlot {
		return b.small, max(seg.Bytes, minUploadCost)
	}
	return b.large, min(min(seg.Bytes, maxUploadCost)+int64(streams)*streamUploadCost, publishingUnit)
}

// uploadTurn orders an upload among those of its shard. The zero value never waits.
type uploadTurn struct {
	send, complete <-chan struct{} // closed when it may send its parts, and publish
	sent           func()
	syncing        *syncingSegment // nothing is published before it is durable
}

func (t uploadTurn) partsSent() {
	if t.sent != nil {
		t.sent()
	}
}

// sealedQueue is the segments that wait for their upload.
type sealedQueue interface {
	// firstSealed copies at most n of them.
	firstSealed(n int) []wal.SealedSegment
	// nextChange returns a channel that is closed when they may have changed.
	nextChange() <-chan struct{}
}

func (p *progress) firstSealed(n int) []wal.SealedSegment {
	p.mu.Lock()
	defer p.mu.Unlock()
	queue := p.unstored()
	return slices.Clone(queue[:min(len(queue), n)])
}

func (p *progress) nextChange() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.changed
}

// uploadPipeline overlaps the uploads of a shard's segments. The caller of upload must hold its lock.
type uploadPipeline struct {
	queue   sealedQueue
	budget  *uploadBudget
	streams func(segment.ID) int // of a segment; 0 if that is not known
	build   func(ctx context.Context, seg wal.SealedSegment, at segment.ID, turn uploadTurn) (absorb.Standing, error)

	turn    chan struct{}               // the lock; capacity 1
	early   []*earlyUpload              // in order
	sending [maxSending]<-chan struct{} // of the latest uploads; closed once their parts are sent
	failing atomic.Bool                 // the last attempt failed, so nothing is uploaded ahead
}

// published records the result of an attempt to publish.
func (p *uploadPipeline) published(err error) {
	p.failing.Store(err != nil && !errors.Is(err, errProbe))
}

// lock ignores the end of ctx, which also ends the upload of the lock's holder.
func (p *uploadPipeline) lock(ctx context.Context) {
	select {
	case p.turn <- struct{}{}:
	default:
		p.turn <- struct{}{}
		wakeup.Yield(ctx)
	}
}

func (p *uploadPipeline) unlock() { <-p.turn }

// abandon is cancelEarly for a caller without the lock.
func (p *uploadPipeline) abandon(ctx context.Context) {
	p.lock(ctx)
	defer p.unlock()
	p.cancelEarly()
}

// nextTurn queues an upload behind the one that started maxSending uploads earlier.
func (p *uploadPipeline) nextTurn(complete <-chan struct{}) uploadTurn {
	sent := make(chan struct{})
	turn := uploadTurn{send: p.sending[0], complete: complete, sent: sync.OnceFunc(func() { close(sent) })}
	p.sending[copy(p.sending[:], p.sending[1:])] = sent
	return turn
}

// awaitClosed waits until c is closed, unless it is nil.
func awaitClosed(ctx context.Context, c <-chan struct{}) error {
	if c == nil {
		return nil
	}
	select {
	case <-c:
		wakeup.Yield(ctx)
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// earlyUpload is a slot whose parts are sent while earlier slots are being published. The
// request that makes it visible waits until all of those are absorbed or stored.
type earlyUpload struct {
	uuid    segment.UUID
	at      segment.ID
	proceed chan struct{}
	cancel  context.CancelFunc

	done     chan struct{} // closed once standing and err are set
	standing absorb.Standing
	err      error
}

// upload places the first queued segment and starts on the ones after it.
// syncing is nil if seg is durable.
func (p *uploadPipeline) upload(ctx context.Context, seg wal.SealedSegment, at segment.ID, syncing *syncingSegment) (absorb.Standing, error) {
	if len(p.early) > 0 && p.early[0].uuid == seg.UUID && p.early[0].at == at {
		u := p.early[0]
		p.early = slices.Delete(p.early, 0, 1)
		close(u.proceed)
		p.uploadAheadUntil(ctx, at, u.done)
		if u.err == nil {
			p.uploadAhead(ctx, at) // with the budget that u released
		}
		return u.standing, u.err
	}
	// Waiting for budget while early uploads hold some could deadlock.
	p.cancelEarly()
	pool, cost := p.budget.of(seg, p.streams(seg.ID))
	if err := pool.Acquire(ctx, cost); err != nil {
		return absorb.Standing{}, err
	}
	defer pool.Release(cost)
	clear(p.sending[:])
	turn := p.nextTurn(nil)
	turn.syncing = syncing
	p.uploadAhead(ctx, at)
	if seg.Bytes > smallSlot {
		// The watcher owns p.early until this function returns.
		var watcher sync.WaitGroup
		built := make(chan struct{})
		watcher.Go(func() { p.uploadAheadUntil(ctx, at, built) })
		defer watcher.Wait()
		defer close(built)
	}
	return p.build(ctx, seg, at, turn)
}

// uploadAheadUntil starts segments as they are sealed, until done is closed.
func (p *uploadPipeline) uploadAheadUntil(ctx context.Context, at segment.ID, done <-chan struct{}) {
	for {
		changed := p.queue.nextChange()
		p.uploadAhead(ctx, at)
		select {
		case <-changed:
		case <-done:
			return
		}
	}
}

// uploadAhead starts the large segments that follow the one at position at, using only
// budget that no other shard is waiting for.
func (p *uploadPipeline) uploadAhead(ctx context.Context, at segment.ID) {
	if p.failing.Load() {
		return
	}
	queued := p.queue.firstSealed(1 + maxAhead)
	for i := 1 + len(p.early); i < len(queued); i++ {
		seg := queued[i]
		pool, cost := p.budget.of(seg, p.streams(seg.ID))
		if seg.Bytes <= smallSlot || !pool.TryAcquire(cost) {
			return
		}
		ctx, cancel := context.WithCancel(ctx)
		u := &earlyUpload{uuid: seg.UUID, at: at + segment.ID(i), proceed: make(chan struct{}), cancel: cancel, done: make(chan struct{})}
		p.early = append(p.early, u)
		turn := p.nextTurn(u.proceed)
		go func() {
			defer close(u.done)
			defer pool.Release(cost)
			defer cancel()
			// A crash here leaves a recorded, incomplete upload, which the next start aborts.
			u.standing, u.err = p.build(ctx, seg, u.at, turn)
		}()
	}
}

// cancelEarly aborts the early uploads and waits for them.
func (p *uploadPipeline) cancelEarly() {
	for _, u := range p.early {
		u.cancel()
	}
	for _, u := range p.early {
		<-u.done
	}
	p.early = nil
}
