package topics

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
)

// minTriggerPause limits how often a trigger can make a task run.
const minTriggerPause = 100 * time.Millisecond

// trigger ends a background task's current or next pause early. A nil one never does.
type trigger chan struct{}

func newTrigger() trigger { return make(trigger, 1) }

func (t trigger) fire() {
	select {
	case t <- struct{}{}:
	default:
	}
}

// wait is a wakeup.Poll's Wait.
func (t trigger) wait(ctx context.Context, pause time.Duration) error {
	began := time.Now()
	awaitDone(ctx, t, pause)
	if rest := min(pause, minTriggerPause) - time.Since(began); rest > 0 {
		return wakeup.Sleep(ctx, rest)
	}
	return context.Cause(ctx)
}
