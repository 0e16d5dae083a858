// Package memlimit sizes a process's buffers from its memory limit. The command sets Go's soft
// limit from the container's, and every buffer gets a share of that, up to its default size.
// The shares add up to more than the whole, because they rarely fill at the same time.
package memlimit
