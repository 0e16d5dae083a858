// Package recordstest compresses and decompresses batches as Kafka clients do, for the tests and the
// simulator, which work below the wire format.
package recordstest
