package chainread

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/segment"
)

// watchers has one watcher for each local log that somebody waits on. A commit then wakes only
// those who wait for its streams, however many others there are.
type watchers struct {
	reader *Reader

	mu    sync.Mutex // also guards the mutable fields of each watcher and subscription
	byLog map[watched]*watcher
}

// watched is the rows of a log that a watcher announces.
type watched struct {
	logID
	// visible announces rows when they are absorbed or mirrored, instead of when they are durable.
	visible bool
}

// watcher waits for the commits of one log.
type watcher struct {
	watched
	log  Log
	stop context.CancelFunc
	done chan struct{} // closed when the log has stopped, or stop was called

	next segment.Seq                           // rows before it have been announced
	subs map[string]map[*Subscription]struct{} // by stream; "" is the whole shard
}

// Subscription announces the new rows of a stream or shard to one goroutine.
type Subscription struct {
	all     *watchers
	watcher *watcher
	stream  string
	wake    chan struct{}
	signal  func()      // replaces wake for visible rows
	from    segment.Seq // no announced row that wait has yet to return is before it; 0 if there is none
}

// subscribe announces every row from the returned seq on. The caller must close the subscription.
func (ws *watchers) subscribe(ctx context.Context, log Log, stream string) (*Subscription, segment.Seq, error) {
	_, next, err := log.Span(ctx)
	if err != nil {
		return nil, 0, err
	}
	sub, next := ws.join(ctx, log, false, next, &Subscription{stream: stream, wake: make(chan struct{}, 1)})
	return sub, next, nil
}

// SubscribeVisible calls signal when a stream may have new visible rows, and when the subscription
// has ended. signal must not block. The caller must close the subscription.
func (r *Reader) SubscribeVisible(ctx context.Context, l Log, stream string, signal func()) (*Subscription, error) {
	next, err := l.Disk.Topics().AwaitVisible(ctx, l.Chain.Shard, 0)
	if err != nil {
		return nil, err
	}
	sub, _ := r.watchers.join(ctx, l, true, next, &Subscription{stream: stream, signal: signal})
	return sub, nil
}

func (ws *watchers) join(ctx context.Context, log Log, visible bool, next segment.Seq, sub *Subscription) (*Subscription, segment.Seq) {
	rows := watched{log.id(), visible}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.byLog[rows]
	if w == nil {
		w = &watcher{watched: rows, log: log, next: max(next, 1), done: make(chan struct{}), subs: map[string]map[*Subscription]struct{}{}}
		ctx, w.stop = context.WithCancel(context.WithoutCancel(ctx))
		ws.byLog[rows] = w
		go ws.run(ctx, w, w.next)
	}
	sub.all, sub.watcher = ws, w
	if w.subs[sub.stream] == nil {
		w.subs[sub.stream] = map[*Subscription]struct{}{}
	}
	w.subs[sub.stream][sub] = struct{}{}
	return sub, w.next
}

// run ends at the first error. Subscribers then read the log themselves, and meet that error.
func (ws *watchers) run(ctx context.Context, w *watcher, next segment.Seq) {
	defer ws.forget(w)
	var announced time.Time
	for ctx.Err() == nil {
		ends, end, err := ws.await(ctx, w, next, announced)
		if err != nil {
			return
		}
		woken := ws.announce(w, ends, end)
		if !w.visible {
			ws.reader.Pace.Charge(max(woken, 1)) // a round that wakes nobody takes time too
		}
		next, announced = end, time.Now()
	}
}

// await returns the streams that may have rows from a seq on, and the seq after those rows.
func (ws *watchers) await(ctx context.Context, w *watcher, from segment.Seq, announced time.Time) (ends map[string]segment.Seq, next segment.Seq, err error) {
	writer, shard := w.log.Disk, w.log.Chain.Shard
	if w.visible { // uploads and mirror writes already cover many commits each
		if next, err = w.log.Disk.Topics().AwaitVisible(ctx, shard, from); err != nil {
			return nil, 0, err
		}
		ends, _, err = writer.StreamEnds(ctx, shard, from)
		return ends, next, err
	}
	if err := writer.Await(ctx, shard, from); err != nil {
		return nil, 0, err
	}
	if err := wakeup.Sleep(ctx, ws.reader.Pace.Pause(announced)); err != nil {
		return nil, 0, err
	}
	return writer.StreamEnds(ctx, shard, from)
}

// announce returns how many subscriptions of durable rows it woke.
func (ws *watchers) announce(w *watcher, ends map[string]segment.Seq, next segment.Seq) (woken int) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ends[""] = next - 1
	for stream := range ends {
		for sub := range w.subs[stream] {
			if w.visible {
				sub.signal()
			} else if sub.from == 0 {
				sub.from = w.next
				sub.wake <- struct{}{}
				woken++
			}
		}
	}
	w.next = max(w.next, next)
	return woken
}

func (ws *watchers) forget(w *watcher) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.byLog[w.watched] == w {
		delete(ws.byLog, w.watched)
	}
	if close(w.done); !w.visible {
		return
	}
	for _, subs := range w.subs {
		for sub := range subs {
			sub.signal()
		}
	}
}

// CatchUp signals all rows that are visible now to the subscriptions of s's watcher, without waiting
// for its goroutine. It reports false if that watcher can no longer be relied on. s may be closed.
func (s *Subscription) CatchUp(ctx context.Context) bool {
	w, log := s.watcher, s.watcher.log
	next, err := log.Disk.Topics().AwaitVisible(ctx, log.Chain.Shard, 0)
	if err != nil || s.Ended() || s.all.reader.LogOf(log.Chain).Term != log.Term {
		return false
	}
	s.all.mu.Lock()
	from := w.next
	s.all.mu.Unlock()
	if next <= from {
		return true
	}
	ends, _, err := log.Disk.StreamEnds(ctx, log.Chain.Shard, from)
	if err == nil {
		s.all.announce(w, ends, next)
	}
	return err == nil
}

// SameWatcher reports whether two subscriptions catch up and end together.
func (s *Subscription) SameWatcher(other *Subscription) bool { return s.watcher == other.watcher }

// Unused reports whether all subscriptions of s's watcher are closed.
func (s *Subscription) Unused() bool {
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	return len(s.watcher.subs) == 0
}

// Ended reports whether nothing more will be announced.
func (s *Subscription) Ended() bool {
	return wakeup.Closed(s.watcher.done)
}

// wait returns the seqs between which the new rows are: from up to, but excluding, next. If the
// watcher or ctx has ended, ok is false, and no unreturned row is before from.
func (s *Subscription) wait(ctx context.Context) (from, next segment.Seq, ok bool) {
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

// Close ends the subscription.
func (s *Subscription) Close() {
	ws, w := s.all, s.watcher
	ws.mu.Lock()
	if delete(w.subs[s.stream], s); len(w.subs[s.stream]) == 0 {
		delete(w.subs, s.stream)
	}
	last := len(w.subs) == 0
	if last && ws.byLog[w.watched] == w {
		delete(ws.byLog, w.watched)
	}
	ws.mu.Unlock()
	if last {
		w.stop()
		<-w.done
	}
}
