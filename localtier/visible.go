package localtier

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/segment"
)

// A row is visible once it is as durable as its acknowledgement requires. That is when it is
// published or mirrored, except that a local row only needs this disk. The visible rows are a prefix
// of the shard, so a local row also reveals those before it. Kafka's fetches make no such exception.
//
// The writer's own checks, such as those of retries and deletes, use all durable rows.

// sharedNextLocked returns the seq after the published and mirrored rows. The progress lock is held.
func (s *shardLog) sharedNextLocked() segment.Seq {
	return max(s.progress.row.NextSeq, s.mirror.NextLocked(), 1)
}

// visibleNext returns the seq after the last row that a reader may get from this disk.
func (s *shardLog) visibleNext() segment.Seq {
	s.progress.mu.Lock()
	shared := s.sharedNextLocked()
	s.progress.mu.Unlock()
	s.index.settle() // second, so that the index has every shared row
	return s.index.visibleNext(shared)
}

func (s *shardLog) lastVisible() segment.Seq { return max(s.visibleNext(), 1) - 1 }

// visibleReader is reader for clients.
func (s *shardLog) visibleReader(stream string, from, to segment.Seq) rowReader {
	r := s.reader(stream, from, to)
	r.visibleNext = s.visibleNext()
	return r
}

// revealInheritedLocalRows follows a restart. The log does not record how each row was acknowledged,
// so all count as local if the last run may have left any such row.
func (s *shardLog) revealInheritedLocalRows() {
	if s.localMark.MayExist() {
		_, next := s.index.span()
		s.index.reveal(next)
	}
}

// awaitVisible returns once a row is visible, or the shard can no longer be read.
func (s *shardLog) awaitVisible(ctx context.Context, seq segment.Seq) error {
	poll := time.NewTicker(tailLook)
	defer poll.Stop()
	for p := &s.progress; ; {
		// The channels are taken before the check, so that no change in between is missed.
		moved := s.index.moves()
		p.mu.Lock()
		absorbed, mirrored := p.changed, s.mirror.ChangedLocked()
		p.mu.Unlock()
		if err := s.unreadableNow(); err != nil {
			return err
		}
		if s.visibleNext() > seq {
			return nil
		}
		select {
		case <-moved:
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
	poll := time.NewTicker(tailLook)
	defer poll.Stop()
	for p := &s.progress; ; {
		p.mu.Lock()
		next, absorbed, mirrored := s.sharedNextLocked(), p.changed, s.mirror.ChangedLocked()
		p.mu.Unlock()
		if err := s.unreadableNow(); err != nil || next > seq {
			return next, err
		}
		select {
		case <-absorbed:
		case <-mirrored:
		case <-poll.C:
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
		wakeup.Yield(ctx)
	}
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
