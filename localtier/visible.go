package localtier

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier/internal/marks"
	"github.com/strandline/strandline/localtier/internal/mirroring"
	"github.com/strandline/strandline/segment"
)

// visibility decides which of a shard's rows clients may read. It is safe for concurrent use.
//
// A row is visible once it is as durable as its acknowledgement requires. That is when it is
// published, stored or mirrored, except that a local row only needs this disk. The visible rows are a prefix
// of the shard, so a local row also reveals those before it. Kafka's fetches make no such exception.
//
// The writer's own checks, such as those of retries and deletes, use all durable rows.
type visibility struct {
	progress   *progress
	mirror     *mirroring.Mirror
	index      *index
	localMark  *marks.Local
	unreadable func() error // why the shard serves no rows, or nil
}

// sharedNext returns the seq after the published, stored and mirrored rows.
func (v *visibility) sharedNext() segment.Seq {
	v.progress.mu.Lock()
	defer v.progress.mu.Unlock()
	return max(v.progress.row.NextSeq, v.progress.storedNext, v.mirror.NextLocked(), 1)
}

// next returns the seq after the last row that a reader may get from this disk.
func (v *visibility) next() segment.Seq {
	shared := v.sharedNext()
	v.index.settle() // second, so that the index has every shared row that is queued in it; see indexLags
	return v.index.visibleNext(shared)
}

// indexLags reports whether the index lacks a shared row. An append hands its frame to the log before the
// index, so the frame can be synced and mirrored in between.
func (v *visibility) indexLags() bool {
	shared := v.sharedNext()
	return v.last()+1 < shared
}

func (v *visibility) last() segment.Seq { return max(v.next(), 1) - 1 }

// limit makes a reader end with the visible rows.
func (v *visibility) limit(r rowReader) rowReader {
	r.visibleNext = v.next()
	return r
}

// revealInheritedLocalRows follows a restart. The log does not record how each row was acknowledged,
// so all count as local if the last run may have left any such row.
func (v *visibility) revealInheritedLocalRows() {
	if v.localMark.MayExist() {
		_, next := v.index.span()
		v.index.reveal(next)
	}
}

// await returns once a row is visible, or the shard can no longer be read.
func (v *visibility) await(ctx context.Context, seq segment.Seq) error {
	return v.until(ctx, v.index.moves, func() bool { return v.next() > seq })
}

// awaitShared returns the seq after the published and mirrored rows, once they include seq.
func (v *visibility) awaitShared(ctx context.Context, seq segment.Seq) (next segment.Seq, _ error) {
	never := func() <-chan struct{} { return nil }
	err := v.until(ctx, never, func() bool {
		next = v.sharedNext()
		return next > seq
	})
	return next, err
}

// until checks a condition after each upload or mirror write, and whenever the channel from also is closed.
func (v *visibility) until(ctx context.Context, also func() <-chan struct{}, holds func() bool) error {
	poll := time.NewTicker(tailLook)
	defer poll.Stop()
	for p := v.progress; ; {
		// The channels are taken before the check, so that no change in between is missed.
		other := also()
		p.mu.Lock()
		absorbed, mirrored := p.changed, v.mirror.ChangedLocked()
		p.mu.Unlock()
		done := holds()
		if err := v.unreadable(); err != nil {
			return err
		}
		if done {
			return nil
		}
		select {
		case <-other:
		case <-absorbed:
		case <-mirrored:
		case <-poll.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		wakeup.Yield(ctx)
	}
}

func (l topicLog) AwaitVisible(ctx context.Context, shard segment.Shard, seq segment.Seq) (next segment.Seq, _ error) {
	s, err := l.w.served(ctx, shard)
	if err != nil {
		return 0, err
	}
	return s.visible.awaitShared(ctx, seq)
}

// visibleNext limits the shard's end to the shared rows and those that were revealed.
func (x *index) visibleNext(shared segment.Seq) segment.Seq {
	x.mu.Lock()
	defer x.mu.Unlock()
	return min(max(shared, segment.Seq(x.revealed.Load())), x.end)
}

// reveal makes the durable rows before next visible. settle does that for a frame that was queued as local.
func (x *index) reveal(next segment.Seq) {
	if uint64(next) <= x.revealed.Load() {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.revealLocked(next)
	if x.moved != nil {
		close(x.moved)
		x.moved = nil
	}
}

func (x *index) revealLocked(next segment.Seq) {
	x.revealed.Store(max(x.revealed.Load(), uint64(next)))
}
