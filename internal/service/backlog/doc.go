// Package backlog decides which rows of earlier epochs a shard's consumer reads before the
// shard's own. It does no I/O.
//
// A stream's shard is one hash modulo each epoch's shard count. Chains are therefore connected by
// streams, directly or through the epochs between them, only if their shard numbers agree modulo
// the greatest common divisor of those counts. Reading all connected chains, oldest epoch first,
// delivers every stream in order.
package backlog
