// Package groups coordinates consumer groups, and stores their members and committed offsets. The
// owner of the shard that a group's name hashes to is its coordinator.
//
// Each request takes a [Session], whose operations check the caller's rights. Package membership has the
// state machine of one group's membership. Neither knows a wire protocol.
package groups
