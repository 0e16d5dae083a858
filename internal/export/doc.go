// Package export writes the rows of an exportsource to Parquet or NDJSON files, each row exactly once.
//
// The destination holds all state. A file is added in four steps:
//
//	stage    write it durably where no reader looks
//	commit   replace the checkpoint with one that has the new cursor and names the staged file
//	publish  turn the staged file into the data file, in one atomic operation
//	confirm  replace the checkpoint with one that no longer names the staged file
//
// A run that ends before the commit leaves a staged file, which the next run deletes. After the
// commit, the next run finishes the remaining steps. Publishing consumes the staged file, so it
// cannot happen twice, even if the data file is moved away.
//
// With partitioning, each step covers one file for every partition that got a row.
//
// A data file changes only if the user asks to remove its erased rows; see erased.go.
// docs/internals/export.md describes the records.
package export
