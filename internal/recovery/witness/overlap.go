package witness

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/objstore"
)

// With a slow bucket, other processes publish marks during most requests. Reading the mark alongside
// a write costs one GET, and saves waiting for that GET afterwards.

// headStartShare delays such a read by that fraction of a request, so that it sees any mark that conflicts with the write.
const headStartShare = 16

func (w *Witness) slowBucket() bool { return w.store != nil && w.store.Delay() >= latency.SlowBucket }

// readAfter remembers and returns the bucket's mark. It returns zero after an error, which the next
// required read reports.
func (w *Witness) readAfter(ctx context.Context, pause time.Duration) Mark {
	if wakeup.Sleep(ctx, pause) != nil {
		return Mark{}
	}
	o, err := readSince(ctx, w.store, w.lastPublished())
	if err != nil {
		return Mark{}
	}
	w.remember(o)
	return o.Mark
}

// Prefetch reads the mark of a slow bucket while the caller makes another request, so that a following
// Advance need not. The caller must call wait.
func (w *Witness) Prefetch(ctx context.Context) (wait func()) {
	var reading sync.WaitGroup
	if w.slowBucket() {
		reading.Go(func() { w.readAfter(ctx, time.Millisecond) })
	}
	return reading.Wait
}

// replace writes the mark that follows o. With a slow bucket, it reports a lost race as soon as a
// read has found a later mark than o, which may be this one.
func (w *Witness) replace(ctx context.Context, o object, next Mark) (objstore.Info, error) {
	var reading sync.WaitGroup
	defer reading.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var overtaken atomic.Bool
	if w.slowBucket() {
		reading.Go(func() {
			if w.readAfter(ctx, w.store.Delay()/headStartShare).after(o.Mark) {
				overtaken.Store(true)
				cancel()
			}
		})
	}
	info, err := w.store.PutIfMatch(ctx, o.successorKey(), next.encode(), o.etag)
	if err != nil && overtaken.Load() {
		return info, objstore.ErrPrecondition
	}
	return info, err
}

// reread updates both marks. With a slow bucket it starts from the newest mark that the process has
// seen, unless that has just proved outdated. The conditional write that follows checks it.
func (a *advancement) reread(ctx context.Context) (err error) {
	known := a.lastPublished()
	outdated := lostRace(a.raced) && !known.after(a.inBucket.Mark)
	if !a.slowBucket() || outdated || known.etag == "" || a.rotates.Load() {
		a.inBucket, a.inCatalog, err = a.readBoth(ctx)
		return err
	}
	a.inBucket = known
	a.inCatalog, err = a.readRecord(ctx, known.Mark)
	return err
}
