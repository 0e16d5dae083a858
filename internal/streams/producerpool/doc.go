// Package producerpool numbers the appends of the Go client and the embedded library, so that a
// retry is stored only once.
//
// Every append needs an idempotent producer or a key, because an attempt can fail after its rows
// are stored. A key takes an entry of the shard's producer window for minutes. A Pool reuses its
// producers, and so takes only one entry per shard and concurrent append.
//
// The package does no I/O. Its callers send the appends and decide what to retry.
package producerpool
