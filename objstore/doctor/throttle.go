package doctor

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/objstore"
)

// The checks write one key several times in a row, and R2 allows one such write per second.
const (
	throttlePause = 1100 * time.Millisecond
	throttleTries = 5
)

// throttled reports whether the store rejected a request because of its rate, without applying it.
func throttled(err error) bool {
	var e *objstore.Error
	return errors.As(err, &e) && e.Throttled && errors.Is(err, objstore.ErrUnavailable)
}

func retryThrottled(ctx context.Context, write func() (objstore.Info, error)) (objstore.Info, error) {
	for try := 1; ; try++ {
		info, err := write()
		if !throttled(err) || try == throttleTries {
			return info, err
		}
		select {
		case <-time.After(max(throttlePause, objstore.RetryAfter(err))):
		case <-ctx.Done():
			return info, err
		}
	}
}
