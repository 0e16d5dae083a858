package httpapi

import (
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/memlimit"
)

// Bodies is the memory that appends under way take in a process, MaxBodiesBytes at most: one
// for all Handlers that it makes, one after another.
type Bodies struct{ free *memlimit.Pool }

// NewBodies is sized from the memory limit of the process.
func NewBodies() *Bodies {
	return &Bodies{memlimit.NewPool(memlimit.Current().Share(4, MaxBodiesBytes))}
}

// room is what one request holds of it.
type room struct {
	of   *memlimit.Pool
	held int64
}

// errBusy: no room for this body just now.
var errBusy = errors.New("too many requests in flight")

// grow makes the room hold n bytes in all.
func (r *room) grow(n int64) error {
	if n <= r.held {
		return nil
	}
	if !r.of.Grow(r.held, n) {
		return fmt.Errorf("%w: cannot buffer %d more bytes of request bodies (the limit is %d bytes); retry, or send smaller requests",
			errBusy, n-r.held, r.of.Size)
	}
	r.held = n
	return nil
}

// shrink gives back what is held beyond n bytes.
func (r *room) shrink(n int64) {
	if n < r.held {
		r.of.Shrink(r.held, n)
		r.held = n
	}
}

func (r *room) release() { r.shrink(0) }
