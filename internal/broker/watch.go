package broker

import (
	"cmp"
	"context"
	"sync"

	"github.com/strandline/strandline/internal/wakeup"
	"github.com/strandline/strandline/segment"
)

// watchers has one watcher for each local log that somebody waits on. A commit then wakes only
// those who wait for its streams, however many others there are.
type watchers struct {
	mu    sync.Mutex // also guards the mutable fields of each watcher and subscription
	byLog map[localLog]*watcher
}

// watcher waits for the commits of one log.
type watcher struct {
	log  localLog
	stop context.CancelFunc
	done chan struct{} // closed when the log has stopped, or stop was called

	next segment.Seq                           // rows before it have been announced
	subs map[string]map[*subscription]struct{} // by stream; "" is the whole shard
}

// subscription announces the new rows of a stream or shard to one goroutine.
type subscription struct {
	all     *watchers
	watcher *watcher
	stream  string
	wake    chan struct{}
	from    segment.Seq // no announced row that wait has yet to return is before it; 0 if there is none
}

// subscribe announces every row from the returned seq on. The caller must close the subscription.
func (ws *watchers) subscribe(ctx context.Context, log localLog, stream string) (*subscription, segment.Seq, error) {
	_, next, err := log.span(ctx)
	if err != nil {
		return nil, 0, err
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.byLog[log]
	if w == nil {
		w = &watcher{log: log, next: max(next, 1), done: make(chan struct{}), subs: map[string]map[*subscription]struct{}{}}
		ctx, w.stop = context.WithCancel(context.WithoutCancel(ctx))
		ws.byLog[log] = w
		go ws.run(ctx, w)
	}
	sub := &subscription{all: ws, watcher: w, stream: stream, wake: make(chan struct{}, 1)}
	if w.subs[stream] == nil {
		w.subs[stream] = map[*subscription]struct{}{}
	}
	w.subs[stream][sub] = struct{}{}
	return sub, w.next, nil
}

// run ends at the first error. Subscribers then read the log themselves, and meet that error.
func (ws *watchers) run(ctx context.Context, w *watcher) {
	defer close(w.done)
	defer ws.forget(w)
	writer, shard := w.log.epoch.writer, w.log.chain.Shard
	for next := w.next; writer.Await(ctx, shard, next) == nil; {
		ends, end, err := writer.StreamEnds(ctx, shard, next)
		if err != nil {
			return
		}
		ws.announce(w, ends, end)
		if next = end; sleep(ctx, followPause) != nil {
			return
		}
	}
}

func (ws *watchers) announce(w *watcher, ends map[string]segment.Seq, next segment.Seq) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ends[""] = next - 1
	for stream := range ends {
		for sub := range w.subs[stream] {
			if sub.from == 0 {
				sub.from = w.next
				sub.wake <- struct{}{}
			}
		}
	}
	w.next = next
}

func (ws *watchers) forget(w *watcher) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.byLog[w.log] == w {
		delete(ws.byLog, w.log)
	}
}

// wait returns the seqs between which the new rows are: from up to, but excluding, next. If the
// watcher or ctx has ended, ok is false, and no unreturned row is before from.
func (s *subscription) wait(ctx context.Context) (from, next segment.Seq, ok bool) {
	select {
	case <-s.wake:
		ok = true
	case <-s.watcher.done:
	case <-ctx.Done():
	}
	wakeup.Yield(ctx)
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	from, next = cmp.Or(s.from, s.watcher.next), s.watcher.next
	if ok {
		s.from = 0
	}
	return from, next, ok
}

func (s *subscription) close() {
	ws, w := s.all, s.watcher
	ws.mu.Lock()
	if delete(w.subs[s.stream], s); len(w.subs[s.stream]) == 0 {
		delete(w.subs, s.stream)
	}
	last := len(w.subs) == 0
	if last && ws.byLog[w.log] == w {
		delete(ws.byLog, w.log)
	}
	ws.mu.Unlock()
	if last {
		w.stop()
		<-w.done
	}
}
