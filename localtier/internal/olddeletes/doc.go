// Package olddeletes completes the forced deletes of releases 0.4.0 to 0.6.0, which left a record for
// the shard's owner instead of taking the shard. This release stores no new record of that kind.
//
// An owner that finds one stores which of its rows precede the delete, publishes them, and trims them.
// Rows that may be newer than the delete are kept and reported. Package stranded defines the records.
package olddeletes
