// Package ackrecord maintains the file that says a shard directory has acknowledged no row on the
// strength of its own disk. After a takeover, that lets the writer delete the directory's unpublished rows.
// A missing or unreadable record only makes it keep them.
package ackrecord
