// Package transactions coordinates Kafka transactions, independently of the wire format.
//
// A lane of package txn is served by the owner of one shard. Requests that wait for a lane share its
// next conditional write. Every request may be repeated after an error with an unknown outcome.
//
// See docs/internals/transaction-internals.md.
package transactions
