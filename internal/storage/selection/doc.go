// Package selection limits a shard scan to some streams. It travels in the context, because the
// scan's exported signature cannot change.
package selection
