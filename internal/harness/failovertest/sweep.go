package failovertest

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
)

// shortStride is the distance between the calls that a quick test tries.
const shortStride = 5

// Failover ends the database's session just before one catalog call.
type Failover struct {
	// Lossy means that it loses the work's latest commit and everything after it.
	Lossy bool
	// Then, if set, runs right after the failover.
	Then func()

	mu        sync.Mutex // held during each of the work's calls
	at, calls int
	standby   *memory.Snapshot
}

type workKey struct{}

// Work returns the context for the work under test. Other calls are not counted.
func Work(ctx context.Context) context.Context { return context.WithValue(ctx, workKey{}, true) }

// Around returns the catalog that the work must use.
func (f *Failover) Around(db *memory.Catalog) catalog.Catalog {
	return verbs.Around(db, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		if ctx.Value(workKey{}) == nil {
			return do(ctx)
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		f.calls++
		if f.calls == f.at {
			f.promote(db)
		}
		if f.Lossy && v.Mutates && f.calls < f.at {
			f.standby = db.Snapshot()
		}
		return do(ctx)
	})
}

func (f *Failover) promote(db *memory.Catalog) {
	if f.standby == nil {
		f.standby = db.Snapshot()
	}
	db.Restore(f.standby)
	if f.Then != nil {
		f.Then()
	}
}

// Sweep runs a scenario with each kind of failover before the work's first call, then its second, and so on.
func Sweep(t *testing.T, scenario func(*testing.T, *Failover)) {
	t.Helper()
	stride := 1
	if testing.Short() {
		stride = shortStride
	}
	for _, lossy := range []bool{false, true} {
		for at, reached := 1, true; reached && !t.Failed(); at += stride {
			f := &Failover{Lossy: lossy, at: at}
			t.Run(fmt.Sprintf("lossy=%t,call=%d", lossy, at), func(t *testing.T) {
				scenario(t, f)
				if f.calls == 0 {
					t.Error("the work made no catalog call")
				}
			})
			reached = f.calls >= at
		}
	}
}
