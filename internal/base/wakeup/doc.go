// Package wakeup lets the simulator order goroutines that wake at the same instant, such as the
// waiters of one broadcast or of two equal timers. Otherwise the Go scheduler would decide which
// of them acts first, and a seed would not replay.
//
// Call Yield after a wait that others may share, if what follows can affect them. Outside the
// simulator no context has a Task, and Yield only looks for one.
//
// Poll runs the periodic background tasks, and yields after each of their pauses. Fresh yields between the callers that share a check.
package wakeup
