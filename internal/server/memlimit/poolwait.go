package memlimit

import (
	"cmp"
	"context"
	"slices"

	"github.com/strandline/strandline/internal/server/access"
)

// queue has one caller's blocked demands, of which there is at least one.
type queue struct {
	by      *access.Account
	waiters []*waiter
}

type waiter struct {
	demand
	granted chan struct{}
}

func (p *Pool) heldBesidesHead(q *queue) int64 { return p.held[q.by] - q.waiters[0].own }

func (p *Pool) acquire(ctx context.Context, d demand) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	w := p.grantOrEnqueue(d)
	if w == nil {
		return nil
	}
	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
		p.withdraw(w)
		return context.Cause(ctx)
	}
}

// grantOrEnqueue returns nil if the demand need not wait.
func (p *Pool) grantOrEnqueue(d demand) *waiter {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.standingOf(d)
	if p.fits(d, s) && p.mayOvertake(d, s) {
		p.grant(d, s)
		return nil
	}
	if othersHold := p.used > s.held; othersHold && !s.entitled {
		d.by.NoteLimited(p.resource)
	}
	w := &waiter{d, make(chan struct{})}
	if i := p.queueOf(d.by); i >= 0 {
		p.queues[i].waiters = append(p.queues[i].waiters, w)
	} else {
		p.queues = append(p.queues, &queue{d.by, []*waiter{w}})
	}
	return w
}

func (p *Pool) queueOf(by *access.Account) int {
	return slices.IndexFunc(p.queues, func(q *queue) bool { return q.by == by })
}

// withdraw ends a wait, and returns the units if they were granted meanwhile.
func (p *Pool) withdraw(w *waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-w.granted:
		p.releaseLocked(w.by, w.n)
		return
	default:
	}
	i := p.queueOf(w.by)
	q := p.queues[i]
	q.waiters = slices.DeleteFunc(q.waiters, func(other *waiter) bool { return other == w })
	if len(q.waiters) == 0 {
		p.queues = slices.Delete(p.queues, i, i+1)
	}
	p.wake()
}

// wake grants what it can. A caller that was served goes to the end, so that equal ones take turns.
func (p *Pool) wake() {
	for q := p.nextQueue(); q != nil; q = p.nextQueue() {
		w := q.waiters[0]
		p.grant(w.demand, p.standingOf(w.demand))
		close(w.granted)
		p.queues = slices.DeleteFunc(p.queues, func(other *queue) bool { return other == q })
		q.waiters[0], q.waiters = nil, q.waiters[1:]
		if len(q.waiters) > 0 {
			p.queues = append(p.queues, q)
		}
	}
}

// nextQueue returns the caller that holds least. If its demand does not fit yet, only light callers
// go before it. Others would keep a large demand waiting forever.
func (p *Pool) nextQueue() *queue {
	if len(p.queues) == 0 {
		return nil
	}
	first := slices.MinFunc(p.queues, func(x, y *queue) int { return cmp.Compare(p.heldBesidesHead(x), p.heldBesidesHead(y)) })
	if d := first.waiters[0].demand; p.fits(d, p.standingOf(d)) {
		return first
	}
	for _, q := range p.queues {
		d := q.waiters[0].demand
		if s := p.standingOf(d); s.light && p.fits(d, s) {
			return q
		}
	}
	return nil
}
