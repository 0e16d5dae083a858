package dbsession

import (
	"context"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
)

// Hint remembers a session, so that a frequent read can learn its session without a second query.
// The zero value knows none. It is safe for concurrent use.
type Hint struct {
	last atomic.Pointer[catalog.Session]
}

// Set records a session that the database has just reported.
func (h *Hint) Set(s catalog.Session) { h.last.Store(&s) }

// Read calls read, and repeats it once if the remembered session has ended. It returns the session in
// which read ran, or an empty one if that is not known.
func (h *Hint) Read(ctx context.Context, read func(context.Context) error) (catalog.Session, error) {
	last := h.last.Load()
	if last == nil || IsBound(ctx) {
		return "", read(ctx)
	}
	if err := read(catalog.Within(ctx, *last)); !Ended(err) {
		return *last, err
	}
	h.last.CompareAndSwap(last, nil)
	return "", read(ctx)
}
