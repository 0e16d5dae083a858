// Package group is the membership of one consumer group under Kafka's classic protocol.
//
//	Empty -> PreparingRebalance -> CompletingRebalance -> Stable
//	           (members join)       (the leader assigns)
//
// A member that joins, leaves, times out or changes its protocols starts the next rebalance.
// Members compute the assignment, so eager and cooperative rebalancing are the same here.
//
// A Group does no I/O, reads no clock and is not safe for concurrent use. Its coordinator passes
// the time to each call, calls Tick regularly, and stores what Unsaved returns. No member learns
// an assignment before it is stored, so the next coordinator can continue without a rebalance.
package group
