package catalog

import "time"

// Pool is the state of a catalog's connections, for those who watch it.
type Pool struct {
	Open, InUse, Max int
	// Waits are verbs that found no free connection, Waited how long they waited in all;
	// zero where the catalog does not count them.
	Waits  int64
	Waited time.Duration
}
