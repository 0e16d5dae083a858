package client

import (
	"context"
	"errors"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/segment"
)

// combinedRequest is the delivery of some queued calls. It is cancelled once none of them waits.
type combinedRequest struct {
	combiner *combiner
	key      *laneKey
	endTurn  func()          // may be called more than once
	ctx      context.Context // has the values of one caller's, for Config.Token and the transport
	cancel   context.CancelFunc
	callers  int // that still wait; guarded by combiner.mu

	unfinished []*queuedCall // nil for each finished one; likewise

	*requestMemory
	singles sync.WaitGroup
}

// requestMemory is reused by later requests. Unlike a queuedCall, no caller's goroutine touches it.
type requestMemory struct {
	appends  []combinedAppend
	byStream map[string]int // index in appends
}

var requestMemories = sync.Pool{New: func() any { return &requestMemory{byStream: map[string]int{}} }}

func (m *requestMemory) release() {
	clear(m.appends)
	clear(m.byStream)
	m.appends = m.appends[:0]
	requestMemories.Put(m)
}

// combinedAppend is one stream's append, which has the rows of one or more calls in order.
type combinedAppend struct {
	pendingAppend
	appender Appender
	expected segment.Chain // of a producer from the pool
	calls    []*queuedCall
}

// startRequest is called with b.mu held.
func (b *combiner) startRequest(t turn, calls []*queuedCall) {
	r := &combinedRequest{combiner: b, key: &t.lane.key, endTurn: sync.OnceFunc(func() { b.endTurn(t) }), callers: len(calls)}
	r.ctx, r.cancel = context.WithCancel(contextOf(calls))
	r.unfinished, b.requests[r] = slices.Clone(calls), true
	for i, call := range calls {
		call.request, call.slot = r, i
	}
	d := delivery{client: b.client, progress: r}
	if r.key.server != "" {
		d.splitAfter = splitTime
	}
	b.running.Go(func() {
		defer r.endTurn()
		defer r.cancel()
		if appends := r.groupByStream(calls); r.key.singleStreams {
			r.ended(appends, nil)
		} else {
			_ = d.run(r.ctx, appends) // ended has reported every error
		}
		r.singles.Wait()
		r.release()
		// The callers that were just woken may append again, and can then join the next request.
		runtime.Gosched()
	})
}

// contextOf returns a context that never ends by itself, so that each caller gets its own cause.
func contextOf(calls []*queuedCall) context.Context {
	ctx := untilLastCaller{Context: context.WithoutCancel(calls[0].ctx)}
	for _, call := range calls {
		deadline, limited := call.ctx.Deadline()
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

func (r *combinedRequest) removeCaller() {
	if r.callers--; r.callers == 0 {
		delete(r.combiner.requests, r)
		r.cancel()
	}
}

// groupByStream makes one append per stream, because a request may name a stream only once.
func (r *combinedRequest) groupByStream(calls []*queuedCall) []*pendingAppend {
	r.requestMemory = requestMemories.Get().(*requestMemory)
	r.appends = slices.Grow(r.appends, len(calls)) // so that they never move
	appends, byStream := make([]*pendingAppend, 0, len(calls)), r.byStream
	for i, call := range calls {
		n, seen := byStream[call.stream]
		switch {
		case !seen:
			byStream[call.stream] = len(appends)
			appends = append(appends, r.newAppend(calls[i:i+1:i+1]))
		case call.mergeable() && r.appends[n].calls[0].mergeable():
			r.appends[n].calls = append(r.appends[n].calls, call)
		default:
			call.err = errSendAlone
			r.wake(calls[i : i+1])
		}
	}
	return appends
}

func (call *queuedCall) mergeable() bool {
	return call.options.Producer == "" && call.options.IfLast == ""
}

func (r *combinedRequest) newAppend(calls []*queuedCall) *pendingAppend {
	b, call, n := r.combiner, calls[0], len(r.appends)
	r.appends = r.appends[:n+1]
	a, o := &r.appends[n], &call.options
	a.appender = Appender{client: b.client, stream: call.stream, options: *o, producer: o.Producer, sequence: o.Sequence}
	a.to, a.index, a.calls = &a.appender, n, calls
	if o.needsProducer() {
		a.expected, a.pooled = b.client.producers.lend(a.to, b.watchesForLoss), true
	}
	return &a.pendingAppend
}

// attempting implements deliveryProgress. It omits the rows of callers that have left, except from
// an append that may be stored, whose retry must have the same rows.
func (r *combinedRequest) attempting(appends []*pendingAppend) []*pendingAppend {
	r.combiner.mu.Lock()
	defer r.combiner.mu.Unlock()
	waits := func(call *queuedCall) bool { return !call.left }
	return slices.DeleteFunc(appends, func(p *pendingAppend) bool {
		a := &r.appends[p.index]
		if !slices.ContainsFunc(a.calls, waits) {
			return true
		}
		if !a.uncertain {
			a.calls = slices.DeleteFunc(a.calls, func(call *queuedCall) bool { return call.left })
			a.gatherRows()
		}
		for _, call := range a.calls {
			call.mayBeStored = true
		}
		return false
	})
}

func (a *combinedAppend) gatherRows() {
	if len(a.calls) == 1 {
		a.rows, a.plannedSize = a.calls[0].rows, a.calls[0].size
		return
	}
	a.rows = make([]segment.Row, 0, len(a.calls))
	for _, call := range a.calls {
		a.rows = append(a.rows, call.rows...)
	}
}

// retrying implements deliveryProgress. The appends' shards no longer count as quick, and do not
// occupy the lane of those that do.
func (r *combinedRequest) retrying(appends []*pendingAppend, reason error) {
	if r.key.server != "" {
		defer r.endTurn()
	}
	r.combiner.mu.Lock()
	defer r.combiner.mu.Unlock()
	for _, p := range appends {
		delete(r.combiner.quick, shardLevel{segment.ShardOf(p.to.stream, r.key.shards), r.key.shards, r.key.ack})
		for _, call := range r.appends[p.index].calls {
			call.mayBeStored, call.lastFailure = p.uncertain, reason
		}
	}
}

// ended implements deliveryProgress.
func (r *combinedRequest) ended(appends []*pendingAppend, err error) {
	finished := make([]*queuedCall, 0, len(appends))
	for _, p := range appends {
		a := &r.appends[p.index]
		switch {
		case err != nil:
			a.fail(err)
		case a.acknowledged():
			r.succeed(a)
		case a.refusal == nil, a.to.options.needsProducer() && a.to.behind(a.refusal):
			r.singles.Go(func() { r.sendAlone(a) })
			continue
		default:
			a.fail(a.refusal)
		}
		finished = append(finished, a.calls...)
	}
	r.wake(finished)
}

// sendAlone makes a single-stream request for an append that the delivery has left.
func (r *combinedRequest) sendAlone(a *combinedAppend) {
	if len(r.attempting([]*pendingAppend{&a.pendingAppend})) == 0 {
		return
	}
	var err error
	if o := a.to.options; o.needsProducer() {
		a.result, err = a.to.send(r.ctx, a.rows)
	} else {
		a.result, err = a.to.client.appendOnce(r.ctx, a.to.stream, a.rows, o)
		a.result.Repeated = a.result.Repeated && !a.uncertain
	}
	if err != nil {
		a.report(withUnknown(err, a.uncertain))
	} else {
		r.succeed(a)
	}
	r.wake(a.calls)
}

// succeed gives each call the positions of its own rows.
func (r *combinedRequest) succeed(a *combinedAppend) {
	r.combiner.acknowledged(r.ctx, a.to, a.expected, a.result)
	if len(a.calls) == 1 {
		a.calls[0].result = a.result
		return
	}
	next := a.result.First
	for _, call := range a.calls {
		call.result = a.result.part(next, len(call.rows))
		next = call.result.Last + 1
	}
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

func (a *combinedAppend) fail(err error) {
	a.report(callError(appendOp(a.to.stream), a.uncertain, err))
}

// report gives each call the append's error, unless the rows of only one of them may have caused it.
func (a *combinedAppend) report(err error) {
	refusal, refused := errors.AsType[*Problem](err)
	blamesRows := refused && slices.Contains([]int{http.StatusBadRequest, http.StatusForbidden, http.StatusRequestEntityTooLarge}, refusal.Status)
	if len(a.calls) > 1 && blamesRows && !errors.Is(err, ErrUnknown) {
		err = errSendAlone
	}
	for _, call := range a.calls {
		call.err = err
	}
}

// wake finishes calls that have their result or error. They must not be used afterwards.
func (r *combinedRequest) wake(calls []*queuedCall) {
	r.combiner.mu.Lock()
	for _, call := range calls {
		r.combiner.unwatch(call)
		call.finished, r.unfinished[call.slot] = true, nil
		if !call.left {
			r.removeCaller()
		}
	}
	r.combiner.mu.Unlock()
	for _, call := range calls {
		call.done <- struct{}{}
	}
}
