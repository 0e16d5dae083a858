// Package partitions applies Kafka's rules to the rows of a writer's shard. It assigns offsets,
// recognises the retries of idempotent producers, and refuses rows that a topic must not get.
//
// A writer has one Topics, and one Shard for each shard that it owns. A Shard reaches the shard's
// rows and producer table only through the Log interface, which localtier implements.
//
// # An append
//
// Each append to a partition is an Append. CutBatch makes them from a Kafka batch, and
// Shard.Classify from native rows. The log then takes its append lock, which orders all appends to
// the shard, and calls:
//
//	Shard.TakeSequence   if the producer is idempotent: is this its next batch?
//	Shard.Number         writes the offsets into the rows
//	Shard.Queued         for each frame that the log has accepted
//
// These calls do no I/O. If one cannot proceed, the log releases the lock and calls Shard.CheckRetry
// or Shard.Load. If the disk refuses queued frames, Shard.RollBack frees their offsets.
//
// An import takes the same steps with the frames of CutImport, but Number compares their offsets
// instead of writing them.
//
// # State
//
// Everything in memory can be rebuilt by the next owner. Offsets and the links between a producer's
// batches are stored in the rows, and a quiet partition's end is also saved in the catalog.
// Package topic defines those formats.
//
// This package does not write frames, schedule uploads or acknowledge appends.
package partitions
