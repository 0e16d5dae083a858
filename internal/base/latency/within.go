package latency

import (
	"context"
	"time"
)

// Within calls f with a context that ends after limit, and waits for f to return.
func Within(ctx context.Context, limit time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return f(ctx)
}
