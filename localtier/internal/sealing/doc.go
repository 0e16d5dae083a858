// Package sealing decides when a shard seals its open segment early.
//
// The log seals by size and age. A Sealer adds two reasons: an acknowledgement that waits for an upload,
// and a segment with very many streams. Every seal costs an upload, so the first kind is paced by the
// shard's window, the writer's Budget and the catalog's backlog of refs.
//
// It uploads nothing, and no acknowledgement's safety depends on it.
package sealing
