// Package memlimit sizes a process's buffers and caches from its memory limit. The command sets Go's soft
// limit from the container's, and each of them gets a share of that, up to its default size.
// The buffers' shares add up to more than the whole, because they rarely fill at the same time.
// The caches' shares fit together; a new cache gets its share in caches.go.
// A Pool divides the memory or the slots of requests among callers, for every protocol.
package memlimit
