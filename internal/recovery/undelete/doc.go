// Package undelete copies one topic, one stream or the streams with a prefix from a backup into a running deployment.
//
// It rebuilds a temporary catalog over a view of a snapshot, and serves that inside this process,
// without a socket. No auditor runs there, so nothing expires. The importer copies a topic from it,
// and the HTTP client a stream. The backup is only read.
//
// All state is in the target, so any machine can continue an interrupted copy. An origin names the
// snapshot: a topic has it as the source of its import, and a stream as the name of a cursor.
package undelete
