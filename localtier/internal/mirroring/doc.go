// Package mirroring copies a writer's unpublished rows to the catalog, so that they survive its disk
// before they reach the bucket.
//
//	Sender    one per writer: commits the pieces of all shards, and has the key, and divides the database's capacity
//	Mirror    one per shard: how far it is mirrored, and the appends that wait for that
//	Mark      one per shard: the record that warns a successor of rows that the database may have lost
//	Receipts  one per shard: what the catalog has acknowledged, so that a loss is noticed
//
// Locks are taken in this order: that of marks.Store, Options.ProgressLock, and the sender's queue.
//
// Package mirror has the format of pieces. Publishing a previous owner's pieces is a step of the shard's takeover.
package mirroring
