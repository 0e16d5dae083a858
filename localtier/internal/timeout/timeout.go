package timeout

import (
	"context"
	"time"
)

// Do calls f with a context that ends after limit.
func Do(ctx context.Context, limit time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return f(ctx)
}
