// Package timeout runs a call with a time limit, so that a slow catalog or bucket cannot hold up a shard.
// It only cancels the call's context, and always waits for the call to return.
package timeout
