package staged

import "context"

type conditionKey struct{}

// Until returns a context whose objstore.Writer calls wait, at least once, before it publishes.
// An error from wait fails the write.
func Until(ctx context.Context, wait func(context.Context) error) context.Context {
	return context.WithValue(ctx, conditionKey{}, wait)
}

// Wait waits for the context's condition, if it has one.
func Wait(ctx context.Context) error {
	if wait, ok := ctx.Value(conditionKey{}).(func(context.Context) error); ok {
		return wait(ctx)
	}
	return nil
}
