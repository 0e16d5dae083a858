package broker

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/journal"
)

const (
	// finalWait covers the default segment age, and is below the request timeout of Kafka clients.
	finalWait = 15 * time.Second
	finalPoll = 500 * time.Millisecond
)

// AwaitFinal reports whether a barrier soon becomes final. It uploads this writer's rows if necessary,
// and leaves the other writers to their schedules.
func (s *Session) AwaitFinal(ctx context.Context, barrier journal.Barrier) (bool, error) {
	deadline := time.Now().Add(finalWait)
	for flushed := s.writer == nil; ; flushed = true {
		final, err := barrier.Final(ctx)
		if err != nil || final || !time.Now().Before(deadline) {
			return final, err
		}
		if !flushed {
			_ = s.writer.Flush(ctx) // a failure may concern only other rows, and the next check decides
			continue
		}
		if err := wakeup.Sleep(ctx, finalPoll); err != nil {
			return false, err
		}
	}
}
