// Package condition decides conditional appends, which are stored only if their stream ends at a given position.
//
// Checker.Read finds the stream's end without the shard's append lock, because that can need the catalog.
// Under the lock, Checker.Confirm then only has to confirm that no frame was added and no stream was
// deleted since. Appends without a condition therefore maintain no state for this package.
//
// The package stores nothing, and does not wait until the position that it reports is durable.
package condition
