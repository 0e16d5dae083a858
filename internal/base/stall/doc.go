// Package stall detects background work that has stalled, whatever the cause.
//
// A Watch travels in the work's context. The object store and the catalog call Progress after each
// request that succeeds. Work is stalled if it runs for After without such a request, or
// if its attempts keep failing for that long. Idle work is never stalled.
//
// The package only observes: it cancels and retries nothing.
package stall
