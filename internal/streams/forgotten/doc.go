// Package forgotten defines what replaces the streams that an auditor removes from the catalog.
//
// A stream is forgotten once it has no live row, no cursor and no row in the bucket. In its place
// stays a horizon: for each of 256 groups of names and each chain, the last position of any
// forgotten stream. The horizon is raised before a stream is removed and is never lowered, so a
// caller that reads the stream first and the horizon second misses neither.
//
// Releases up to 0.2.0 ignore the horizon. Before its first record, the catalog's schema version is
// raised so that they refuse the catalog, and the journal records that hold it have a new version.
//
// The horizon can only show that a name may have had rows. Reads and salvage then fail safe.
// So that salvage need not, a stream keeps a record by name while any disk is outstanding.
//
// A NameLog remembers the latest purges or undeletes, for those who hold copies of a stream's rows. It has
// one record for each group of names, and only a hash of each name, because it outlives a purged stream.
// A full group drops its oldest entry and keeps that entry's time, so a reader can tell whether it has missed any.
package forgotten
