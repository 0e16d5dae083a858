// Package direct routes the requests of a command that has opened the catalog and bucket itself.
// The broker names a shard's owner; this package calls that owner, or serves the request in this process.
package direct
