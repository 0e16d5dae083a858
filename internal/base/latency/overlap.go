package latency

import (
	"cmp"
	"sync"
)

// Overlap makes independent catalog calls, and returns the first error. They run at the same time only
// while the catalog is slow, because each then needs its own connection.
func (d Delays) Overlap(calls ...func() error) error {
	errs := make([]error, len(calls))
	var running sync.WaitGroup
	for i, call := range calls {
		if d.Trips(1) > 0 {
			running.Go(func() { errs[i] = call() })
		} else if err := call(); err != nil {
			return err
		}
	}
	running.Wait()
	return cmp.Or(errs...)
}
