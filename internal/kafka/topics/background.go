package topics

import (
	"context"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
)

// awaitDone returns when a request's goroutine is done, or the request stops waiting for it.
func awaitDone(ctx context.Context, done <-chan struct{}, patience time.Duration) {
	timeout := time.NewTimer(patience)
	defer timeout.Stop()
	select {
	case <-done:
	case <-timeout.C:
	case <-ctx.Done():
	}
	wakeup.Yield(ctx)
}

// confinePanic makes a panic in such a goroutine fail its request, and not the writer. Defer it.
func confinePanic(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("panic in a read; report this as a bug: %v\n%s", p, debug.Stack())
	}
}
