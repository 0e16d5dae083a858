// Package overlay is a store driver that reads from a bucket and keeps every change to itself.
//
// It holds the bucket as a Source, which has no method that writes. Written bytes go to a Spool.
// A server-side copy only refers to its source, so it costs no download and no space.
//
// It is not a snapshot: changes that others make to the bucket show through, except for keys that
// are pinned or hidden. Listings are not ordered, and nothing is durable.
package overlay
