// Package producers keeps what a shard knows of producers beyond its table of recent ones: those
// that the table has evicted, and those of earlier epochs. It restores them after a start, expires them,
// and saves checkpoints in the bucket.
//
// Package producerwindow has the data structure and its format. The shard decides whether an append is a retry.
package producers
