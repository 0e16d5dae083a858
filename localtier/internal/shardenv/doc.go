// Package shardenv tells the parts of a shard which shard they belong to, and which stores it uses.
// It has no state of its own. A part reaches the shard's state only through an interface that it declares.
package shardenv
