package witness

import (
	"cmp"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
)

// A process has one verdict on its catalog, which its Monitor holds. Whichever part finds the catalog
// stale, the others then refuse appends, reads and deletes.

// errorCell is an error that can be read without a lock.
type errorCell struct{ p atomic.Pointer[error] }

func (c *errorCell) set(err error) { c.p.Store(&err) }

func (c *errorCell) get() error {
	if err := c.p.Load(); err != nil {
		return *err
	}
	return nil
}

// Joined returns a witness that polls on its own schedule, and shares the verdict of the monitor
// that Share attached to cat, if any.
func Joined(cat catalog.Catalog, classes objstore.Classes) *Witness {
	w := New(cat, classes)
	w.process = sharedMonitor(cat)
	return w
}

// Stale returns an error while some part of the process has found that the catalog must be rebuilt.
// It makes no request.
func (w *Witness) Stale() error {
	if w.process == nil {
		return nil
	}
	return cmp.Or(w.process.stale.get(), w.process.declared.get())
}

// Declare makes err the process's verdict until Withdraw, if it says that the catalog is stale.
// It is for evidence that no scan can find, such as a writer's memory of its own commits.
func (w *Witness) Declare(err error) {
	if w.process != nil && IsStale(err) {
		w.process.declared.p.CompareAndSwap(nil, &err)
	}
}

// Withdraw leaves the verdict to the monitor's scans again.
func (w *Witness) Withdraw() {
	if w.process != nil {
		w.process.declared.p.Store(nil)
	}
}

// shareVerdict passes the result of a comparison of the marks to the process, and returns the shared verdict.
func (w *Witness) shareVerdict(found error) error {
	m := w.process
	switch {
	case m == nil:
		return found
	case found == nil && w == m.Witness:
		return m.declared.get() // a scan must be able to revise the monitor's own verdict
	case found == nil:
		return w.Stale()
	}
	m.remember(w.lastPublished()) // so that the next scan has the same evidence
	if m.Lag == 0 {               // otherwise the catalog may be a standby, which a scan waits for
		m.stale.set(found)
	}
	return found
}
