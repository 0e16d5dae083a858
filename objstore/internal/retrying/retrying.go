package retrying

import "context"

type key struct{}

// With returns the context for one attempt.
func With(ctx context.Context, willRetry bool) context.Context {
	return context.WithValue(ctx, key{}, willRetry)
}

// Expected reports whether another attempt follows if this one fails.
func Expected(ctx context.Context) bool {
	willRetry, _ := ctx.Value(key{}).(bool)
	return willRetry
}
