package httpapi

import (
	"fmt"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/localtier"
)

// Bodies is the memory of all routes' bodies in a process, and of what is built from them. It is MaxBodiesBytes at most.
type Bodies struct {
	free             *memlimit.Pool
	shared, mirrored *sharedLimit
	// most is the memory of one request, apart from an append's rows, or 0 without a memory limit.
	// The pool cannot enforce that, because it lets one request at a time exceed its size.
	most int64
}

// NewBodies is sized from the memory limit of the process.
func NewBodies() *Bodies {
	heap := memlimit.Current()
	b := newBodies(heap.Share(4, MaxBodiesBytes))
	b.most = int64(heap) / 2
	return b
}

func newBodies(size int64) *Bodies {
	shared, mirrored := newSharedLimits(size)
	return &Bodies{free: memlimit.NewPool(size), shared: shared, mirrored: mirrored}
}

// Pool returns the memory, for a listener that shares it.
func (b *Bodies) Pool() *memlimit.Pool { return b.free }

// room is what one request holds of it.
type room struct {
	of     *memlimit.Pool
	by     *access.Account
	held   int64
	most   int64        // see Bodies.most
	shared *sharedLimit // nil unless the request waits for the bucket
}

func (b *Bodies) newRoom(by *access.Account, ack localtier.Ack) *room {
	return &room{of: b.free, by: by, most: b.most, shared: b.limitOf(ack)}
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
