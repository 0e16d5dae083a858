// Package isolation detects that an automatic writer has lost the catalog while another writer still
// has it. Such a writer is about to lose its shards and cannot learn who takes them, so its listeners
// send their clients elsewhere. When all writers lose the catalog, none is isolated, and clients keep
// their connections. No guarantee depends on this package: it only shortens pauses.
package isolation
