package doctor

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/objstore"
)

// The checks write one key several times in a row, and R2 allows one such write per second. Google
// also counts deletes, which include the abort of an upload.
const (
	throttlePause = 1100 * time.Millisecond
	throttleTries = 5
)

// throttled reports whether the store rejected a request because of its rate, without applying it.
func throttled(err error) bool {
	var e *objstore.Error
	return errors.As(err, &e) && e.Throttled && errors.Is(err, objstore.ErrUnavailable)
}

// awaitRetry pauses after a throttled attempt, and reports whether to make another.
func awaitRetry(ctx context.Context, try int, err error) bool {
	if !throttled(err) || try == throttleTries {
		return false
	}
	select {
	case <-time.After(max(throttlePause, objstore.RetryAfter(err))):
		return true
	case <-ctx.Done():
		return false
	}
}

func retryThrottled(ctx context.Context, write func() (objstore.Info, error)) (objstore.Info, error) {
	for try := 1; ; try++ {
		info, err := write()
		if !awaitRetry(ctx, try, err) {
			return info, err
		}
	}
}

// Delete implements objstore.Driver. It repeats the whole call if any key was throttled.
func (l *ledger) Delete(ctx context.Context, keys []string) ([]objstore.DeleteResult, error) {
	for try := 1; ; try++ {
		results, err := l.deleteOnce(ctx, keys)
		refusal := err
		for _, r := range results {
			if throttled(r.Err) {
				refusal = r.Err
			}
		}
		if !awaitRetry(ctx, try, refusal) {
			return results, err
		}
	}
}

// Abort implements objstore.Driver.
func (l *ledger) Abort(ctx context.Context, key, id string) error {
	for try := 1; ; try++ {
		if err := l.abortOnce(ctx, key, id); !awaitRetry(ctx, try, err) {
			return err
		}
	}
}
