package localtier

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// An append is stored first, and then waits for the disk, the mirror or the bucket. If its sender times
// out meanwhile and retries without a producer, every attempt stores another copy. So while an earlier
// append is overdue, such an append waits for that one before it is stored, and is refused if that takes
// too long. Both limits grow with a dependency that is slow but responds.
const (
	// overdueAfter is just below the 5 s for which OpenTelemetry's Collector waits.
	overdueAfter = 4 * time.Second
	// overdueHold lets such a sender get the refusal before it times out.
	overdueHold = 3 * time.Second
	// The hold also grows by what the last acknowledgement took, up to maxUsualWait. A shard that is slow for any
	// reason then delays patient senders instead of refusing them.
	maxUsualWait = 20 * time.Second
)

// waitingAppend is a stored append whose acknowledgement has not been seen. Its sender may have left.
type waitingAppend struct {
	ticket wal.Ticket
	last   segment.Seq // zero if there is no append
	stored time.Time
}

// ackQueue represents all unacknowledged appends at one level, which are acknowledged in order.
type ackQueue struct {
	mu sync.Mutex
	// watched is the first append, or the one that was newest when the previous one was acknowledged.
	watched, newest waitingAppend
	usualWait       time.Duration // of the previous watched append
}

// acknowledger is what overdueGate needs from its shard.
type acknowledger interface {
	acknowledge(ctx context.Context, end wal.Offset, last segment.Seq, ack Ack) error
}

// overdueGate keeps retries from piling up copies while a shard does not acknowledge. Each level has its own
// state, because a bucket outage does not delay mirrored or local appends.
type overdueGate struct {
	*shardenv.Env
	shard                   acknowledger
	local, mirrored, shared ackQueue
}

func (g *overdueGate) queueOf(ack Ack) *ackQueue {
	switch ack {
	case AckMirrored:
		return &g.mirrored
	case AckShared:
		return &g.shared
	}
	return &g.local
}

// stored notes an append whose sender is about to wait. The append lock is held.
func (g *overdueGate) stored(ack Ack, ticket wal.Ticket, last segment.Seq) {
	q, now := g.queueOf(ack), time.Now()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.newest = waitingAppend{ticket, last, now}
	if q.watched.last == 0 {
		q.watched = q.newest
	}
}

// finished notes that no append through last is waiting any more.
func (g *overdueGate) finished(ack Ack, last segment.Seq) {
	q := g.queueOf(ack)
	q.mu.Lock()
	defer q.mu.Unlock()
	if last >= q.newest.last {
		q.newest = waitingAppend{}
	} else if last < q.watched.last {
		return
	}
	if q.watched.last != 0 {
		q.usualWait = min(time.Since(q.watched.stored), maxUsualWait)
	}
	q.watched = q.newest
}

func (g *overdueGate) holdLimit(ack Ack) time.Duration {
	limit, q := g.Delays().ForBoth(overdueHold), g.queueOf(ack)
	q.mu.Lock()
	defer q.mu.Unlock()
	return limit + q.usualWait
}

// overdue returns an append that has waited longer than senders do.
func (g *overdueGate) overdue(ack Ack) (waitingAppend, bool) {
	q := g.queueOf(ack)
	q.mu.Lock()
	a := q.watched
	q.mu.Unlock()
	if a.last == 0 {
		return a, false
	}
	waited := time.Since(a.stored)
	return a, waited >= overdueAfter && waited >= g.Delays().ForBoth(overdueAfter)
}

// holds reports whether admit would make an append wait.
func (g *overdueGate) holds(q *request) bool {
	if !q.MayRepeat || q.Producer.ID != "" {
		return false
	}
	_, overdue := g.overdue(q.Ack)
	return overdue
}

// admit returns nil once an append may be stored.
func (g *overdueGate) admit(ctx context.Context, q *request) error {
	if !g.holds(q) {
		return nil
	}
	ack := q.Ack
	holding, cancel := context.WithTimeout(ctx, g.holdLimit(ack))
	defer cancel()
	for a, overdue := g.overdue(ack); overdue; a, overdue = g.overdue(ack) {
		// The append's sender has probably left, so nothing else would notice its acknowledgement.
		err := g.await(holding, a, ack)
		wakeup.Yield(ctx)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil && holding.Err() != nil {
			return g.refusal(a, ack)
		}
		g.finished(ack, a.last) // after any other failure, the shard's own checks decide
	}
	return nil
}

func (g *overdueGate) await(ctx context.Context, a waitingAppend, ack Ack) error {
	end, err := a.ticket.Wait(ctx)
	if err != nil {
		return err
	}
	if ack.needsOnlyDisk() {
		return nil
	}
	return g.shard.acknowledge(ctx, end, a.last, ack)
}

func (g *overdueGate) refusal(a waitingAppend, ack Ack) error {
	awaited := "the bucket and the catalog"
	if !isDone(a.ticket) {
		awaited = "the disk"
	} else if ack == AckMirrored {
		awaited = "the mirror or the bucket"
	}
	return &BackpressureError{
		Chain: g.Chain, Overdue: true, RetryAfter: retryPublish,
		Reason: fmt.Sprintf("an earlier append has waited %v for %s (see strandline status), so nothing was stored that a retry would repeat",
			time.Since(a.stored).Round(time.Second), awaited),
	}
}
