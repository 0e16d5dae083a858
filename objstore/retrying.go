package objstore

import "context"

type retryExpectedKey struct{}

// WithRetryExpected returns the context for one attempt.
func WithRetryExpected(ctx context.Context, willRetry bool) context.Context {
	return context.WithValue(ctx, retryExpectedKey{}, willRetry)
}

// RetryExpected reports whether another attempt follows if this one fails. A driver can then abandon
// a connection that seems dead, without failing the call if it was only slow.
func RetryExpected(ctx context.Context) bool {
	willRetry, _ := ctx.Value(retryExpectedKey{}).(bool)
	return willRetry
}
