// Package latency measures how long the catalog and the bucket take to respond, from the calls that
// a process makes anyway.
//
// A Meter keeps the fastest call of each second, so that a queue or an expensive query does not look
// like a slow dependency. It reports the median of the last few such seconds. It starts no goroutine
// and no timer, so it is deterministic under testing/synctest.
package latency
