// Package isolation sends an automatic writer's clients elsewhere when other writers can serve them
// and it cannot.
//
// A writer that has lost the catalog while another still has it is about to lose its shards, and cannot
// learn who takes them. It is isolated until a heartbeat succeeds. A writer that has lost its last shard
// for lack of the bucket is isolated for one heartbeat, which ends the requests that wait for the bucket.
//
// When all writers lose the catalog or the bucket, none is isolated, and clients keep their connections.
// No guarantee depends on this package: it only shortens pauses.
package isolation
