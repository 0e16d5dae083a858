// Package membership tracks the members of one consumer group, under both of Kafka's protocols.
//
// In the classic protocol, a member that joins, leaves, times out or changes its protocols starts a
// rebalance. Members compute the assignment, so eager and cooperative rebalancing are the same here.
//
//	Empty -> PreparingRebalance -> CompletingRebalance -> Stable
//	           (members join)       (the leader assigns)
//
// In the consumer protocol (KIP-848), such a change raises the group's epoch, and the group computes
// a target assignment. Each member approaches its target with its own heartbeats: it revokes what it
// loses, takes the new epoch, and then gets the partitions that no other member holds.
//
//	Empty -> Assigning -> Reconciling -> Stable
//
// A group uses the consumer protocol while any member does, and translates for the classic ones.
//
// A Group does no I/O, reads no clock and is not safe for concurrent use. Its coordinator passes
// the time to each call, calls Tick regularly, and stores what Unsaved returns. No member learns
// an assignment before it is stored, so the next coordinator can continue without a rebalance.
package membership
