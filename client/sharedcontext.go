package client

import "context"

// sharedContext watches the context that consecutive calls have in common, as the workers of one job do.
// If each of them also waited for its Done channel, they would all contend for that channel's lock.
// It is guarded by combiner.mu.
type sharedContext struct {
	done  <-chan struct{}
	calls int         // that are watched
	stop  func() bool // ends the watch, which lasts while there are such calls
}

// watch reports whether the combiner will wake a queued call when its context ends.
func (b *combiner) watch(call *queuedCall) bool {
	s, done := &b.shared, call.ctx.Done()
	if done == nil {
		return true
	}
	if done != s.done {
		if s.calls == 0 {
			s.done = done
		}
		return false
	}
	if s.calls == 0 {
		s.stop = context.AfterFunc(call.ctx, b.wakeCancelled)
	}
	s.calls++
	call.watched = true
	return true
}

func (b *combiner) unwatch(call *queuedCall) {
	if !call.watched {
		return
	}
	call.watched = false
	b.shared.calls--
	if b.shared.calls == 0 {
		b.shared.stop()
	}
}

// wakeCancelled makes the watched calls leave whose context has ended.
func (b *combiner) wakeCancelled() {
	b.mu.Lock()
	defer b.mu.Unlock()
	wake := func(calls []*queuedCall) {
		for _, call := range calls {
			if call != nil && call.watched && call.ctx.Err() != nil {
				b.unwatch(call)
				call.cancelled = call.leave()
				call.done <- struct{}{} // it is empty, because the call has not finished
			}
		}
	}
	for _, l := range b.lanes {
		wake(l.queue)
	}
	for r := range b.requests {
		wake(r.unfinished)
	}
}
