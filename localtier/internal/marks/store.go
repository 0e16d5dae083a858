package marks

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/shardenv"
)

// Timeout bounds one update of a mark, and so how long a shard's first local append waits for the catalog.
const Timeout = time.Second

// Store writes the marks of one shard. Its lock also guards their state, the acknowledgement record and
// the creation of the mirror's receipt file.
type Store struct {
	*shardenv.Env
	lock chan struct{} // capacity 1
	own  stranded.OwnMarks
}

// NewStore returns an unlocked Store.
func NewStore(env *shardenv.Env) *Store { return &Store{Env: env, lock: make(chan struct{}, 1)} }

// WithLock runs f with the lock held. It fails only if ctx ends first.
func (s *Store) WithLock(ctx context.Context, f func()) error {
	select {
	case s.lock <- struct{}{}:
		defer func() { <-s.lock }()
		wakeup.Yield(ctx)
		f()
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Update applies a change. Once the shard serves, call it within WithLock.
func (s *Store) Update(ctx context.Context, change catalog.StateChange) error {
	return s.own.Update(ctx, s.Catalog, change)
}
