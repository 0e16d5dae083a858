// Package chainread has the one way to read rows. Reads of a stream, a shard or a prefix, follows, cursors,
// consumers, exports and the search for an erasure all describe a [Query], and a [Read] serves it.
//
// A row can be in four places: the bucket, the mirror, this process's disk, or the disk of another
// writer. A read works in rounds, and each round goes as far as one source allows (read.go):
//
//  1. Choose. If the chain's owner is this process, read its disk, and the bucket for what has left
//     the disk (disk.go). If another owner may have rows, read the bucket and ask that owner for the
//     rest (owner.go).
//  2. Without an owner to read from, or after it has failed, read the bucket and the mirror.
//  3. Check. The read ends if the [Origin], which was looked up before those rows, shows that no
//     other row was acknowledged. That includes a probe for slots that an owner stored during a
//     catalog outage (confirmend.go). Otherwise it waits for a shard that is moving, or fails with an
//     [IncompleteError]. A [Cursor] (cursor*.go) or a [Follow] (follow*.go) waits for new rows instead.
//
// Only the way to find rows in the bucket and on the disk depends on the selection. A stream has
// plans and a per-stream index (stream*.go), and a chain is scanned (chain.go).
//
// Every row from every source passes Read.offer (offer.go). It checks that the row continues the
// history of the rows before it, hides those of aborted Kafka transactions, and stops at an open one.
// Deleted, erased and expired rows are hidden by coldload for the bucket and the mirror, by
// [TrimFilter] for a disk, and by [DeletedRows] for rows that have waited in a cache or a queue.
//
// Waiting reads share what wakes them: one watcher per local log (logwatch.go), and one poll of the
// catalog (tips.go) and of the mirror (mirrorpoll.go). Package feed lets followers share the rows too.
//
// The package checks no rights and knows no wire protocol.
package chainread
