// Package producerwindow remembers idempotent producers for a time after a shard's producer table
// has evicted them.
//
//	the recent table   segment.Producers: the last 10,000 by name. Segments carry it.
//	the Window         what that table evicted, by hash, for Limits.Time and any open transaction
//	the checkpoint     one object per chain, with both of them up to a published row
//
// Segments hold nothing of the window, so it makes no slot larger and no append waits for a
// checkpoint. A new owner restores it in the background, from the checkpoint and the slots after
// that (slotread.Window). A shard whose recent table never fills has no window and no checkpoint.
//
// An entry is always its producer's last append. An outdated one would make the next append look out
// of sequence, so whatever precedes a gap in the history is discarded.
package producerwindow
