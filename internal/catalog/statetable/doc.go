// Package statetable declares the key families of the catalog's state table and whether each
// survives a rebuild. docs/internals/formats.md lists the same families, and a test compares the two.
//
// Update is the read-modify-write of a record, and RetryPolicy the one loop that repeats after a conflict.
package statetable
