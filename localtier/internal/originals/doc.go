// Package originals finds the stored original of an append that may be a retry, in the two cases
// that a shard's producer table cannot decide:
//
//	Finder.FindParts  the append belongs to a request to many streams, which share one Entry
//	Finder.SameRows   the original has no digest, so its rows must be compared
//
// It reads the disk and the bucket, so it is never called with the shard's append lock held.
// It writes nothing, and does not wait until what it finds is as durable as the retry asks.
package originals
