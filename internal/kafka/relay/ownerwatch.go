package relay

import (
	"context"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/segment"
)

const (
	// ownerPoll is half of the time for which the broker caches owners.
	ownerPoll = 125 * time.Millisecond
	// redialEvery spaces the attempts to reach an owner, however many clients are waiting.
	redialEvery = 250 * time.Millisecond
)

// ownership is who serves a chain: this writer, the one at address, or neither.
type ownership struct {
	chain   segment.Chain
	address string
	local   bool
}

// endedBy reports whether connections must close because of a later lookup.
func (o ownership) endedBy(now ownership) bool {
	// After a catalog outage, every lease has ended until it is renewed. An owner that has really
	// lost its shard closes the hop itself.
	onlyLeaseEnded := o.address != "" && now == ownership{chain: o.chain}
	return now != o && !onlyLeaseEnded
}

// watches has one watch for each ownership that connections depend on.
type watches struct {
	deployment Deployment

	mu      sync.Mutex
	byOwner map[ownership]*ownerWatch
}

// ownerWatch polls for the end of one ownership.
type ownerWatch struct {
	ownership
	// failed ends when the owner's responses are no longer worth waiting for, or the last user has left.
	failed context.Context
	fail   context.CancelFunc
	// moved ends with the ownership, and with failed.
	moved   context.Context
	move    context.CancelFunc
	running sync.WaitGroup
	users   int // guarded by watches.mu

	mu     sync.Mutex
	outage context.Context // the latest, or nil
}

func (ws *watches) lookUp(ctx context.Context, shard segment.Shard) ownership {
	epoch, address, local := ws.deployment.ShardOwner(ctx, shard)
	return ownership{segment.Chain{Epoch: epoch, Shard: shard}, address, local}
}

// join returns a watch, which the caller must leave.
func (ws *watches) join(o ownership) *ownerWatch {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.byOwner[o]
	if w == nil || w.moved.Err() != nil {
		w = &ownerWatch{ownership: o}
		w.failed, w.fail = context.WithCancel(context.Background())
		w.moved, w.move = context.WithCancel(w.failed)
		w.running.Go(func() { ws.poll(w) })
		ws.byOwner[o] = w
	}
	w.users++
	return w
}

func (ws *watches) leave(w *ownerWatch) {
	ws.mu.Lock()
	w.users--
	last := w.users == 0
	if last && ws.byOwner[w.ownership] == w {
		delete(ws.byOwner, w.ownership)
	}
	ws.mu.Unlock()
	if last {
		w.fail()
		w.running.Wait()
	}
}

// poll continues after a move, because the former owner may freeze while it drains.
func (ws *watches) poll(w *ownerWatch) {
	ctx := w.failed
	listed := time.Now()
	wakeup.Poll{Every: ownerPoll}.Repeat(ctx, func() {
		now := ws.current(ctx, w.chain.Shard)
		if now == w.ownership {
			listed = time.Now()
		}
		if w.endedBy(now) {
			w.move()
		}
		if w.address != "" && ws.deployment.OwnerFailed(ctx, w.chain, w.address, time.Since(listed)) {
			w.fail()
		}
	})
}

// current is lookUp, but treats a failed owner as none.
func (ws *watches) current(ctx context.Context, shard segment.Shard) ownership {
	o := ws.lookUp(ctx, shard)
	if o.address != "" && ws.deployment.OwnerFailed(ctx, o.chain, o.address, 0) {
		o.address = ""
	}
	return o
}

// currentOutage returns nil if the owner is worth dialling. Otherwise the context ends when some owner is.
func (w *ownerWatch) currentOutage() context.Context {
	if w.address == "" {
		return w.moved
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.outage == nil || w.outage.Err() != nil {
		return nil
	}
	return w.outage
}

// beginOutage returns a context that ends when reachable succeeds or the shard moves.
func (w *ownerWatch) beginOutage(reachable func(context.Context) bool) context.Context {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.outage != nil && w.outage.Err() == nil {
		return w.outage
	}
	outage, end := context.WithCancel(w.moved)
	w.outage = outage
	w.running.Go(func() {
		wakeup.Poll{Every: redialEvery}.Repeat(outage, func() {
			if reachable(outage) {
				end()
			}
		})
	})
	return outage
}
