package linehook

import "context"

// Txn returns the Txn for a row of a partition, given its NDJSON line.
type Txn func(line []byte) ([]byte, error)

type key struct{}

// With applies f to the reads of a client that use the returned context.
func With(ctx context.Context, f Txn) context.Context { return context.WithValue(ctx, key{}, f) }

// Of returns the context's hook, or nil.
func Of(ctx context.Context) Txn {
	f, _ := ctx.Value(key{}).(Txn)
	return f
}
