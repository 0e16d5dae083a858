// Package forced is a shard owner's part in a forced delete, which does not wait for an unreachable owner.
//
// Contact keeps a note on disk of which rows precede any such delete. When Deletes finds a delete in
// the catalog, it stores that bound and publishes the rows. If the delete has stopped waiting by then,
// it also trims them. Rows that may be newer than the delete are kept and reported.
//
// The catalog's records are defined in package stranded.
package forced
