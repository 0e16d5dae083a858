// Package journal copies to the bucket the catalog state that a rebuild cannot derive from
// data objects: settings, trims, accepted losses, durable state records, and the row ranges
// of each stream, by which a rebuild notices a missing object.
//
// The journal is a series of numbered entries under meta/journal/ in the first standard
// bucket. An entry consists of one or more create-once records and is written in this order:
//
//  1. take the next number from the catalog;
//  2. advance the witness, so that neither the number nor earlier commits are lost unnoticed;
//  3. read the catalog, check the witness, and write the records.
//
// An entry therefore reflects every commit that led to an entry with a lower number. The
// highest number wins, and a checkpoint, which holds everything, replaces all entries before it.
//
// The entry of an acknowledged change is also linked, so that a rebuild notices its loss: the
// witness names the newest such entry, and each names those before it (links.go).
//
// An entry also has the events of its changes, and a checkpoint all such events (events.go).
//
// The outcomes of Kafka transactions are stored as cuts (cut.go), which have an order of their own.
package journal
