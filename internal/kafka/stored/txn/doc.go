// Package txn stores Kafka transactions in the catalog, and tells readers their outcomes.
//
// A transactional ID belongs to one of 16 lanes. Every change of a lane is an Update, which replaces
// the lane's Head conditionally, so any process may make one. Each row of a transaction has its Number.
// A Number that the head has issued and no longer lists has committed, unless a Range covers it.
//
// See docs/internals/transaction-internals.md.
package txn
