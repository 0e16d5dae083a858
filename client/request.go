package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/internal/streams/producerpool"
	"github.com/strandline/strandline/segment"
)

// request sends the appends that a lane has released together, in as many attempts as that takes.
type request struct {
	queue   *queue
	key     *laneKey
	endTurn func()          // may be called more than once
	ctx     context.Context // has the values of one caller's, for Config.Token and the transport
	cancel  context.CancelFunc
	callers int // that still wait; guarded by queue.mu
	singles sync.WaitGroup
}

// startRequest is called with q.mu held.
func (q *queue) startRequest(t turn, appends []*pendingAppend) {
	r := &request{queue: q, key: &t.lane.key, endTurn: sync.OnceFunc(func() { q.endTurn(t) })}
	ctx := appends[0].caller.ctx
	if !r.key.planned {
		ctx, r.callers = sharedBy(appends), len(appends)
		for _, p := range appends {
			p.caller.request = r
		}
	}
	r.ctx, r.cancel = context.WithCancel(ctx)
	q.running.Go(func() {
		defer r.endTurn()
		defer r.cancel()
		if r.key.planned {
			r.sendPlanned(appends)
		} else {
			r.sendGathered(appends)
		}
	})
}

// sendPlanned skips a multi-stream request with one append, which the second pass of appendAll sends.
func (r *request) sendPlanned(appends []*pendingAppend) {
	if r.key.singleStreams || len(appends) > 1 {
		r.send(appends)
	}
}

func (r *request) sendGathered(calls []*pendingAppend) {
	r.send(r.mergeByStream(calls))
	// The callers that were just woken may append again, and can then join the next request.
	runtime.Gosched()
}

// send takes appends to different streams, and returns when it is done with all of them.
func (r *request) send(appends []*pendingAppend) {
	r.assignProducers(appends)
	if r.key.singleStreams {
		r.sendAlone(appends[0]) // such a lane releases one stream at a time
		return
	}
	r.deliver(appends)
	r.singles.Wait()
}

// sharedBy returns a context that never ends by itself, so that each caller gets its own cause.
func sharedBy(calls []*pendingAppend) context.Context {
	ctx := untilLastCaller{Context: context.WithoutCancel(calls[0].caller.ctx)}
	for _, p := range calls {
		deadline, limited := p.caller.ctx.Deadline()
		if !limited {
			return ctx.Context
		}
		if deadline.After(ctx.deadline) {
			ctx.deadline = deadline
		}
	}
	return ctx
}

// untilLastCaller reports when all callers of a request will have left.
type untilLastCaller struct {
	context.Context
	deadline time.Time
}

func (c untilLastCaller) Deadline() (time.Time, bool) { return c.deadline, true }

func (r *request) removeCaller() {
	r.callers--
	if r.callers == 0 {
		r.cancel()
	}
}

var streamIndexes = sync.Pool{New: func() any { return map[string]int{} }}

// mergeByStream makes one append per stream, because a request may name a stream only once. It
// overwrites calls.
func (r *request) mergeByStream(calls []*pendingAppend) []*pendingAppend {
	appends, index := calls[:0], streamIndexes.Get().(map[string]int)
	for _, p := range calls {
		i, seen := index[p.stream]
		switch {
		case !seen:
			index[p.stream] = len(appends)
			appends = append(appends, p)
		case p.mergeable() && appends[i].mergeable():
			appends[i] = merge(appends[i], p)
		default:
			p.err = errSendAlone
			r.finish(p)
		}
	}
	clear(index)
	streamIndexes.Put(index)
	return appends
}

func (p *pendingAppend) mergeable() bool { return p.producer.Name == "" && p.options.IfLast == "" }

// merge returns an append with the parts of p and then next. It gets its rows in gatherParts.
func merge(p, next *pendingAppend) *pendingAppend {
	if p.parts == nil {
		return &pendingAppend{stream: p.stream, options: p.options, source: p.source, parts: []*pendingAppend{p, next}}
	}
	p.parts = append(p.parts, next)
	return p
}

// gatherParts gives a merged append the rows of the callers that still wait. queue.mu is held.
func (p *pendingAppend) gatherParts() {
	p.parts = slices.DeleteFunc(p.parts, (*pendingAppend).abandoned)
	p.rows, p.bytes, p.measured = make([]segment.Row, 0, len(p.parts)), 0, bodySize{}
	for _, part := range p.parts {
		p.rows = append(p.rows, part.rows...)
		p.bytes += part.bytes
	}
}

// abandoned reports whether all of the append's callers have left. queue.mu is held.
func (p *pendingAppend) abandoned() bool {
	for call := range p.calls() {
		if call.caller.state != callerLeft {
			return false
		}
	}
	return true
}

// assignProducers numbers the appends that have no producer yet. They keep it in any later request.
func (r *request) assignProducers(appends []*pendingAppend) {
	var name string // of this request
	for i, p := range appends {
		switch {
		case p.source == fromPool:
			r.queue.borrowProducer(p)
		case !p.awaitsOneTimeProducer():
		case r.key.singleStreams: // by itself it takes an entry of the producer window anyway
			p.producer.Advance()
		default:
			if name == "" {
				name = producerpool.NewName()
			}
			p.producer.Name, p.producer.Sequence = namespace.OneTimeProducer(name, i), 1
		}
	}
}

// attempting returns those of the appends that are still to be sent. It omits the rows of callers that
// have left, except from an append that may be stored, whose retry must have the same rows.
func (r *request) attempting(appends []*pendingAppend) []*pendingAppend {
	r.queue.mu.Lock()
	defer r.queue.mu.Unlock()
	appends = slices.DeleteFunc(appends, (*pendingAppend).abandoned)
	for _, p := range appends {
		if p.parts != nil && !p.uncertain {
			p.gatherParts()
		}
		for call := range p.calls() {
			call.caller.mayBeStored = true
		}
	}
	return appends
}

// retrying records why the appends need another attempt. Their shards no longer count as quick, and do
// not occupy the lane of those that do.
func (r *request) retrying(appends []*pendingAppend, reason error) {
	if r.key.server != "" {
		defer r.endTurn()
	}
	r.queue.mu.Lock()
	defer r.queue.mu.Unlock()
	for _, p := range appends {
		delete(r.queue.quick, shardLevel{segment.ShardOf(p.stream, r.key.shards), r.key.shards, r.key.ack})
		for call := range p.calls() {
			call.caller.mayBeStored, call.caller.lastFailure = p.uncertain, reason
		}
	}
}

// finishDecided takes appends that another multi-stream attempt would not change. One with neither a result
// nor a refusal needs a single-stream request.
func (r *request) finishDecided(appends []*pendingAppend) {
	if r.key.planned {
		return // the second pass of appendAll sends those without a result
	}
	finished := make([]*pendingAppend, 0, len(appends))
	for _, p := range appends {
		switch {
		case p.acknowledged():
			r.queue.succeeded(r.ctx, p)
		case p.source == fromAppender && p.refusal != nil && p.mustResume(p.refusal):
			p.err = errResume
		case p.refusal == nil, p.mustResume(p.refusal):
			r.singles.Go(func() { r.sendAlone(p) })
			continue
		default:
			p.err = callError(appendOp(p.stream), p.uncertain, p.refusal)
		}
		finished = append(finished, p)
	}
	r.finish(finished...)
}

func (r *request) sendAlone(p *pendingAppend) {
	if len(r.attempting([]*pendingAppend{p})) == 0 {
		return
	}
	p.err = r.queue.sendAlone(r.ctx, p)
	r.finish(p)
}

// fail ends appends whose request has failed as a whole. An error names what its caller asked for.
func (r *request) fail(appends []*pendingAppend, err error) {
	for _, p := range appends {
		op := appendOp(p.stream)
		if r.key.planned {
			op = opOf(appends)
		}
		p.err = callError(op, p.uncertain, err)
	}
	r.finish(appends...)
}

// finish gives the appends' results or errors to their callers. The appends must not be used afterwards.
func (r *request) finish(appends ...*pendingAppend) {
	for _, p := range appends {
		p.shareOutcome()
	}
	woken := make([]*caller, 0, len(appends))
	r.queue.mu.Lock()
	for _, p := range appends {
		for call := range p.calls() {
			switch c := call.caller; {
			case r.key.planned:
				c.err = cmp.Or(c.err, call.err)
			case c.state == callerWaits:
				r.queue.endWait(c, callerFinished, call.err)
				woken = append(woken, c)
			}
		}
	}
	r.queue.mu.Unlock()
	for _, c := range woken {
		c.done <- struct{}{}
	}
}

// shareOutcome gives each part of a merged append the positions of its own rows, or the error. If the
// rows of only one part may have caused that, each is sent again by itself.
func (p *pendingAppend) shareOutcome() {
	err, next := p.err, p.result.First
	if len(p.parts) > 1 && blamesRows(err) {
		err = errSendAlone
	}
	for _, part := range p.parts {
		part.err = err
		if err == nil {
			part.result = p.result.part(next, len(part.rows))
			next = part.result.Last + 1
		}
	}
}

// blamesRows reports whether an append was refused for its content, and is certainly not stored.
func blamesRows(err error) bool {
	refusal, refused := errors.AsType[*Problem](err)
	if !refused || errors.Is(err, ErrUnknown) {
		return false
	}
	return slices.Contains([]int{http.StatusBadRequest, http.StatusForbidden, http.StatusRequestEntityTooLarge}, refusal.Status)
}

// part returns the positions of some of an append's rows.
func (a Appended) part(first segment.Seq, rows int) Appended {
	a.First, a.Last, a.Rows = first, first+segment.Seq(rows)-1, rows
	a.FirstToken = segment.Token{Epoch: a.Epoch, Term: a.Term, Seq: a.First}.String()
	if a.LastToken = a.FirstToken; rows > 1 {
		a.LastToken = segment.Token{Epoch: a.Epoch, Term: a.Term, Seq: a.Last}.String()
	}
	return a
}
