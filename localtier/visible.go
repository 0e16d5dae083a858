package localtier

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/segment"
)

func (l topicLog) AwaitVisible(ctx context.Context, shard segment.Shard, seq segment.Seq) (next segment.Seq, _ error) {
	s, err := l.w.served(ctx, shard)
	if err != nil {
		return 0, err
	}
	poll := time.NewTicker(tailLook)
	defer poll.Stop()
	for p := &s.progress; ; {
		p.mu.Lock()
		next, absorbed, mirrored := max(p.row.NextSeq, s.mirror.NextLocked(), 1), p.changed, s.mirror.ChangedLocked()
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
