// Package direct connects a command that has opened the catalog and bucket itself to the running writers.
// The command's broker decides which rows it needs from a shard's owner. This package supplies the
// credentials, and sends a writer the requests that only a writer can serve in full.
package direct
