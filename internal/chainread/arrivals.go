package chainread

import (
	"context"

	"github.com/strandline/strandline/segment"
)

// Arrivals lets a caller that repeats a read sleep until a selection may have new rows. One goroutine may use it.
type Arrivals struct {
	reader *Reader
	of     Selection
	sub    *Subscription // nil unless this process owns the chain

	// These are for a process that does not.
	mirrored   *mirrorWatch
	releaseTip func()
	seen       tip
	unseen     segment.Seq // the first mirrored row that no read has followed
}

// WatchArrivals must precede the first read. The caller must close the result.
func (r *Reader) WatchArrivals(ctx context.Context, of Selection) *Arrivals {
	a := &Arrivals{reader: r, of: of}
	if log := r.LogOf(r.NewestChain(of)); log.Exists() {
		a.sub, _, _ = r.watchers.subscribe(ctx, log, of.Stream) // the read reports a failure
		return a
	}
	a.mirrored, a.releaseTip = r.mirrorTails.watch(of.Stream), r.tips.hold(of)
	a.seen, _ = r.tipOf(ctx, of) // after an error, the next poll differs and causes one more read
	return a
}

// AtOwner reports whether the rows arrive in this process's log.
func (a *Arrivals) AtOwner() bool { return a.sub != nil }

// Await reports whether there may be new rows. It returns false once ctx has ended or the log has stopped.
// Without a log, it also does so after one polling interval if onePoll is set.
func (a *Arrivals) Await(ctx context.Context, onePoll bool) bool {
	if a.sub != nil {
		_, _, ok := a.sub.wait(ctx)
		return ok
	}
	if a.mirrored == nil {
		return false
	}
	tips := &a.reader.tips
	for began, _ := tips.turn(a.of); ; {
		tail, from := a.mirrored.tail(ctx, a.reader.NewestChain(a.of)), a.unseen
		a.unseen = tail.next
		if tail.mayHave(a.of.Stream, from) {
			return true
		}
		turn, left := tips.turn(a.of)
		isDue := turn != began
		if isDue || tail.absorbPoll != 0 {
			now, err := tips.get(ctx, a.of, tail.absorbPoll)
			hasChanged := now != a.seen
			mustReportFailure := err != nil && isDue
			if hasChanged || mustReportFailure {
				a.seen = now
				return true
			}
		}
		if isDue && onePoll {
			return false
		}
		if a.mirrored.await(ctx, left) != nil {
			return false
		}
	}
}

// Close ends the watch.
func (a *Arrivals) Close() {
	if a.sub != nil {
		a.sub.Close()
	}
	if a.mirrored != nil {
		a.mirrored.stop()
		a.releaseTip()
	}
}

// OnClose calls f if ch is closed before release is called. It ends a wait when the process stops.
func OnClose(ch <-chan struct{}, f func()) (release func()) {
	released, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		select {
		case <-ch:
			f()
		case <-released:
		}
	}()
	return func() { close(released); <-done }
}
