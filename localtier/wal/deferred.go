package wal

import (
	"context"
	"time"

	"github.com/strandline/strandline/segment"
)

// maxDeferredBytes take long enough to write that sharing their fsync gains little.
const maxDeferredBytes = 1 << 20

// deferral delays a group while all of its frames allow that. It is under Log.mu.
type deferral struct {
	frames int64
	wait   time.Duration // that of the first
}

// AppendOptions are those of AppendWith.
type AppendOptions struct {
	// Digest, if set, is recorded for a producer's batch, and gets its First. The digest frame comes
	// first, in the same segment and write, so a batch that survives a crash has its digest.
	Digest *segment.RowsDigest
	Packed *segment.Packed // as for segment.AppendPacked
	// Delay is for a caller that expects more frames or a Seal. The write may wait that long, so that
	// they share an fsync. Any other append, a Sync or a Seal ends the delay.
	Delay time.Duration
	// Copy announces the frame's write to Config.Copier before its fdatasync.
	Copy bool
	// Awaited is for a caller that waits for this one frame, and may then append again. Rounds wait for
	// such callers. If the append succeeds, the caller must call Release once it has its result.
	Awaited bool
}

// AppendWith is AppendBatch with options.
func (l *Log) AppendWith(ctx context.Context, b *segment.Batch, o AppendOptions) (Ticket, error) {
	return l.appendDelayed(ctx, o.Delay, func() (Ticket, error) {
		t, err := l.appendDigested(b, o.Digest, o.Packed)
		if err != nil {
			return t, err
		}
		t.run.copy = t.run.copy || o.Copy
		if o.Awaited && l.cfg.Rounds != nil {
			t.run.callers++
			l.cfg.Rounds.callers.add()
		}
		return t, nil
	})
}

// Together keeps the log from starting a write until queue returns, so that the frames that it
// appends to a segment share one write and one fsync. queue must not wait for the log.
func (l *Log) Together(queue func()) {
	l.mu.Lock()
	l.together++
	l.mu.Unlock()
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.together--
		l.work.Signal()
	}()
	queue()
}

// appendDelayed calls queue under mu, and lets the write of its frames wait for delay.
func (l *Log) appendDelayed(ctx context.Context, delay time.Duration, queue func() (Ticket, error)) (Ticket, error) {
	if err := ctx.Err(); err != nil {
		return Ticket{}, context.Cause(ctx)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.queued.Load()
	if before == 0 {
		l.deferral = deferral{wait: delay}
	}
	t, err := queue()
	if delay > 0 && delay >= l.deferral.wait {
		l.deferral.frames += l.queued.Load() - before
	}
	return t, err
}

func (l *Log) deferring() bool {
	n := l.deferral.frames
	return n > 0 && n == l.queued.Load() && !l.urgent && !l.closing && l.unflushed < maxDeferredBytes
}

// awaitDeferred releases mu while it waits.
func (l *Log) awaitDeferred() {
	if l.deferring() {
		expired := false
		timer := time.AfterFunc(l.deferral.wait, func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			expired = true
			l.work.Signal()
		})
		for !expired && l.deferring() {
			l.work.Wait()
		}
		timer.Stop()
	}
	l.siblings.deferred, l.deferral = l.deferral.frames > 0, deferral{}
}
