// Package staged lets a caller prepare an object that must not be visible until a condition holds.
//
// An objstore.Writer enforces the condition of its context with every driver: it waits before the
// request that publishes. A directory's put waits later, after the object's file is written and synced.
package staged
