// Package reflimit bounds the refs that many busy streams put into the catalog.
//
// A slot has a ref for each of its streams, and so has a pack. Auditors therefore compact a shard
// by its number of refs, and merge wide packs early (Limits). A writer uploads less often while they
// fall behind (Backlog). Both sides share these limits, so that a writer never waits for a compaction
// that is not due.
//
// The package does no I/O and stores nothing.
package reflimit
