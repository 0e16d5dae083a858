// Package schemas converts Kafka keys and values in Confluent's framing to JSON, for display and search.
//
//	0x00 | schema ID, 4 bytes, big-endian | message indexes (Protobuf only) | data
//
// A Registry fetches, compiles and caches schemas for a process. A Decoder serves one request.
//
// Records and schemas are untrusted, and the process may be a writer, so every step has a limit.
// Errors are fixed texts, because callers must not see the registry's address, its responses or
// parts of a schema. The package never changes the registry.
package schemas
