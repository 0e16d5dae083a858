package httpapi

import (
	"fmt"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/localtier"
)

// Bodies is the memory that appends under way take in a process, MaxBodiesBytes at most.
type Bodies struct {
	free             *memlimit.Pool
	shared, mirrored *sharedLimit
}

// NewBodies is sized from the memory limit of the process.
func NewBodies() *Bodies { return newBodies(memlimit.Current().Share(4, MaxBodiesBytes)) }

func newBodies(size int64) *Bodies {
	shared, mirrored := newSharedLimits(size)
	return &Bodies{memlimit.NewPool(size), shared, mirrored}
}

// Pool returns the memory, for a listener that shares it.
func (b *Bodies) Pool() *memlimit.Pool { return b.free }

// room is what one request holds of it.
type room struct {
	of     *memlimit.Pool
	by     *access.Account
	held   int64
	shared *sharedLimit // nil unless the request waits for the bucket
}

func (b *Bodies) newRoom(by *access.Account, ack localtier.Ack) *room {
	return &room{of: b.free, by: by, shared: b.limitOf(ack)}
}

func (r *room) set(n int64) {
	if r.shared != nil {
		r.shared.bytes.Add(n - r.held)
	}
	r.held = n
}

// grow makes the room hold n bytes in all.
func (r *room) grow(n int64) error {
	if n <= r.held {
		return nil
	}
	if r.shared != nil {
		if err := r.shared.check(r, n); err != nil {
			return err
		}
	}
	if !r.of.Grow(r.by, r.held, n) {
		return fmt.Errorf("%w: cannot buffer %d more bytes of request bodies (the limit is %d bytes); retry, or send smaller requests",
			broker.ErrBusy, n-r.held, r.of.Size)
	}
	r.set(n)
	return nil
}

// shrink gives back what is held beyond n bytes.
func (r *room) shrink(n int64) {
	if n < r.held {
		r.of.Shrink(r.by, r.held, n)
		r.set(n)
	}
}

func (r *room) release() { r.shrink(0) }
