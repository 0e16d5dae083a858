package client

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/segment"
)

// caller is a goroutine that waits in queue.append or queue.appendAll. The latter never leaves, and
// uses only ctx and err.
type caller struct {
	ctx    context.Context
	stream string
	token  string
	done   chan struct{} // receives once, when the state changes

	// The fields below are guarded by queue.mu.
	state       callerState
	err         error    // the first
	request     *request // nil while its append is in a lane
	lastFailure error
	mayBeStored bool
	watched     bool // by the sharedContext
	watchIndex  int  // in sharedContext.callers
}

type callerState uint8

const (
	callerWaits callerState = iota
	callerFinished
	callerLeft // its context has ended
)

// queuedCall is the memory of one call of queue.append. Later calls reuse it.
type queuedCall struct {
	caller  caller
	append  pendingAppend
	options AppendOptions

	// A caller that can leave may change its rows while they are sent, so they are copied here.
	ownRows []segment.Row
	ownData []byte
}

// maxSpareBytes bounds the memory that a finished call keeps for the next one.
const maxSpareBytes = 2 * gatherBytes

func (q *queue) newCall(ctx context.Context, stream string, rows []segment.Row, o *AppendOptions) *queuedCall {
	call, ok := q.spare.Get().(*queuedCall)
	if !ok {
		call = new(queuedCall)
	}
	call.options, call.caller.ctx, call.caller.stream = *o, ctx, stream
	p := &call.append
	p.caller, p.stream, p.options, p.rows, p.bytes = &call.caller, stream, &call.options, rows, dataBytes(rows)
	p.producer.Name, p.producer.Sequence = o.Producer, o.Sequence
	if o.Key == "" && o.Producer == "" {
		call.options.ReportRepeat = false // no earlier call can have made this append
		if !o.AtMostOnce {
			p.source = fromPool
		}
	}
	return call
}

// prepareToWait does what a call needs before it enters a lane, so that queue.mu is held only briefly.
func (call *queuedCall) prepareToWait(client *Client) (err error) {
	c := &call.caller
	c.token, err = client.token(c.ctx)
	if err != nil {
		return err
	}
	if c.ctx.Err() != nil {
		return context.Cause(c.ctx)
	}
	if c.done == nil {
		c.done = make(chan struct{}, 1)
	}
	if canLeave := c.ctx.Done() != nil; canLeave {
		call.copyRows()
	}
	call.append.size()
	return nil
}

func (call *queuedCall) copyRows() {
	call.ownRows = append(call.ownRows, call.append.rows...)
	call.ownData = slices.Grow(call.ownData, call.append.bytes)
	for i := range call.ownRows {
		row := &call.ownRows[i]
		row.Txn, row.Payload = call.keep(row.Txn), call.keep(row.Payload)
	}
	call.append.rows = call.ownRows
}

func (call *queuedCall) keep(data []byte) []byte {
	call.ownData = append(call.ownData, data...)
	return call.ownData[len(call.ownData)-len(data):]
}

// recycle is for a call that no request refers to.
func (q *queue) recycle(call *queuedCall) {
	if cap(call.ownData)+rowMemory*cap(call.ownRows) > maxSpareBytes {
		return
	}
	clear(call.ownRows)
	*call = queuedCall{caller: caller{done: call.caller.done}, ownRows: call.ownRows[:0], ownData: call.ownData[:0]}
	q.spare.Put(call)
}

// await returns the error of a caller's append, or that of its context if it leaves first.
func (q *queue) await(c *caller, watched bool) error {
	if watched {
		<-c.done
		return c.err
	}
	select {
	case <-c.done:
		return c.err
	case <-c.ctx.Done():
	}
	q.mu.Lock()
	q.leave(c)
	q.mu.Unlock()
	<-c.done
	return c.err
}

// leave wakes a caller whose context has ended, unless it has finished. Its rows are sent again only
// if they may be stored already, as part of another caller's append. q.mu is held.
func (q *queue) leave(c *caller) {
	if c.state != callerWaits {
		return
	}
	err := context.Cause(c.ctx)
	if c.lastFailure != nil {
		err = fmt.Errorf("%w: %w", err, c.lastFailure)
	}
	q.endWait(c, callerLeft, callError(appendOp(c.stream), c.mayBeStored, err))
	c.done <- struct{}{}
}

// endWait records why a caller stops waiting. It must then be woken. q.mu is held.
func (q *queue) endWait(c *caller, state callerState, err error) {
	c.state, c.err = state, err
	q.unwatch(c)
	if c.request != nil {
		c.request.removeCaller()
	}
}

// sharedContext watches the context that consecutive calls have in common, as the workers of one job do.
// If each of them also waited for its Done channel, they would all contend for that channel's lock.
// It is guarded by queue.mu.
type sharedContext struct {
	done    <-chan struct{}
	callers []*caller   // that are watched
	stop    func() bool // ends the watch, which lasts while there are such callers
}

// watch reports whether the queue will wake a caller when its context ends.
func (q *queue) watch(c *caller) bool {
	s, done := &q.shared, c.ctx.Done()
	if done == nil {
		return true
	}
	if done != s.done {
		if len(s.callers) == 0 {
			s.done = done
		}
		return false
	}
	if len(s.callers) == 0 {
		s.stop = context.AfterFunc(c.ctx, q.wakeCancelled)
	}
	c.watched, c.watchIndex = true, len(s.callers)
	s.callers = append(s.callers, c)
	return true
}

func (q *queue) unwatch(c *caller) {
	if !c.watched {
		return
	}
	c.watched = false
	s, last := &q.shared, len(q.shared.callers)-1
	moved := s.callers[last]
	s.callers[c.watchIndex], moved.watchIndex = moved, c.watchIndex
	s.callers = slices.Delete(s.callers, last, last+1)
	if len(s.callers) == 0 {
		s.stop()
	}
}

// wakeCancelled makes the watched callers leave whose context has ended. They may have another context
// by the time it runs.
func (q *queue) wakeCancelled() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, c := range slices.Clone(q.shared.callers) {
		if c.ctx.Err() != nil {
			q.leave(c)
		}
	}
}
