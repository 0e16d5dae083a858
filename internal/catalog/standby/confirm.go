package standby

import (
	"context"
	"sync"

	"github.com/strandline/strandline/catalog"
)

// generationSize bounds Acknowledged to a few MiB. A forgotten fact only costs another commit.
const generationSize = 1 << 15

// subject is either the commit that wrote a state record, or the digest of a query.
type subject struct {
	version int64 // zero for a query
	detail  uint64
}

type fact struct {
	subject
	result uint64 // of a query
}

// commitOf includes the time, because a restored catalog can repeat a version.
func commitOf(r *catalog.StateRecord) fact {
	return fact{subject: subject{r.Version, uint64(r.Updated.UnixNano())}}
}

// Observation is what one catalog operation has read.
type Observation struct {
	// Incomplete means that the operation has read more than was noted, so it always needs a commit.
	Incomplete bool
	facts      []fact
}

// Records notes the result of a query of the state table for so many keys, or of a Listing.
// lastDelete has the version and time of the latest commit that deleted a record. That commit
// accounts for every missing record, even one that was created and deleted since the last read.
func (o *Observation) Records(found []catalog.StateRecord, keys int, lastDelete catalog.StateRecord) {
	for i := range found {
		o.facts = append(o.facts, commitOf(&found[i]))
	}
	if len(found) != keys {
		o.facts = append(o.facts, commitOf(&lastDelete))
	}
}

// Listing is the number of keys in a query for a range.
const Listing = -1

// Result notes the digests of a query of other tables and of its rows. Terms, positions and bounds
// only advance (I6), so an unchanged result rests on no newer commit. Only a query's latest result
// is remembered, because a setting can return to an earlier value.
func (o *Observation) Result(query, rows uint64) {
	o.facts = append(o.facts, fact{subject{detail: query}, rows})
}

// Acknowledged is what one process knows the standby to have. It is safe for concurrent use, and its
// zero value knows nothing.
//
// PostgreSQL shows a commit that its standby lacks if the wait for the standby was interrupted, and an
// ordinary role cannot tell which commits those are. But the standby receives commits in order, so one
// acknowledged commit confirms everything that was visible before it.
type Acknowledged struct {
	mu            sync.Mutex
	recent, older map[subject]uint64
}

// Confirm returns nil once no promotion can undo what an operation has read. If any of that is new to
// this process, it calls commit, which must get a commit acknowledged by the server that was read.
func (a *Acknowledged) Confirm(ctx context.Context, seen Observation, commit func() error) error {
	if IsUnconfirmed(ctx) {
		return nil
	}
	if !seen.Incomplete && a.hasAll(seen.facts) {
		return nil
	}
	if err := commit(); err != nil {
		return err
	}
	a.add(seen.facts...)
	return nil
}

// Wrote notes the version and time of this process's own acknowledged change of the state table.
func (a *Acknowledged) Wrote(r catalog.StateRecord) { a.add(commitOf(&r)) }

func (a *Acknowledged) hasAll(facts []fact) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, f := range facts {
		result, ok := a.recent[f.subject]
		if !ok {
			result, ok = a.older[f.subject]
		}
		if !ok || result != f.result {
			return false
		}
		a.keep(f)
	}
	return true
}

func (a *Acknowledged) add(facts ...fact) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, f := range facts {
		a.keep(f)
	}
}

// keep requires a.mu.
func (a *Acknowledged) keep(f fact) {
	if a.recent == nil || len(a.recent) >= generationSize {
		a.older, a.recent = a.recent, map[subject]uint64{}
	}
	a.recent[f.subject] = f.result
}

// unconfirmedKey is a context value because it must reach the driver from every reading
// method of catalog.Catalog. Without it, a read is confirmed.
type unconfirmedKey struct{}

// Unconfirmed lets reads return commits that the standby may lack. It is for diagnostics, which must
// work while the standby is missing. Nothing may act on such a result, or cache it for other callers.
func Unconfirmed(ctx context.Context) context.Context {
	return context.WithValue(ctx, unconfirmedKey{}, true)
}

// IsUnconfirmed reports whether a context comes from Unconfirmed.
func IsUnconfirmed(ctx context.Context) bool { return ctx.Value(unconfirmedKey{}) != nil }
