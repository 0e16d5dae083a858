package broker

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/segment"
)

// MaxWait is the longest time for which a pull may wait.
const MaxWait = time.Minute

// waitingPull repeats a pull until it yields something or the time is up.
type waitingPull struct {
	*Session
	src  source
	pull func() iter.Seq2[Row, error]
	// open is where pull has stopped at a Kafka transaction, or zero.
	open *chainread.OpenTransaction
	// pollsCatalog reports whether rows can become available without a new commit. It may be nil.
	pollsCatalog func() bool
}

// rows may end early and empty, if the shard moves or the process stops.
func (w waitingPull) rows(ctx context.Context, wait time.Duration) iter.Seq2[Row, error] {
	if wait <= 0 {
		rows := w.pull()
		return func(yield func(Row, error) bool) {
			if rows(yield); w.open.Transaction != 0 {
				w.stoppedAtOpen.Store(true)
			}
		}
	}
	return func(yield func(Row, error) bool) {
		waiting, cancel := context.WithTimeout(ctx, min(wait, MaxWait))
		defer cancel()
		defer onClose(w.opts.Stopping, cancel)()
		await, release := w.watch(waiting)
		defer release()
		for !w.pullOnce(ctx, yield) {
			open := w.open.Transaction
			*w.open = chainread.OpenTransaction{}
			if open == 0 && !await() || open != 0 && w.Outcomes().Wait(waiting, open) != nil {
				if ctx.Err() != nil {
					yield(Row{}, context.Cause(ctx))
				}
				return
			}
		}
	}
}

// pullOnce reports whether it yielded anything.
func (w waitingPull) pullOnce(ctx context.Context, yield func(Row, error) bool) (yielded bool) {
	release, err := w.AdmitRead(ctx)
	if err != nil {
		yield(Row{}, err)
		return true
	}
	defer release()
	for row, err := range w.pull() {
		if errors.Is(err, ErrNoStream) {
			return yielded
		}
		if yielded = true; !yield(row, err) {
			break
		}
	}
	return yielded
}

// watch must be called before the first pull. await then reports whether there may be new rows.
func (w waitingPull) watch(ctx context.Context) (await func() bool, release func()) {
	log := w.src.log()
	if !log.Exists() {
		return w.watchCatalog(ctx)
	}
	sub, _, err := w.watchers.subscribe(ctx, log, w.src.stream())
	if err != nil { // the pull reports it
		return func() bool { return false }, func() {}
	}
	return func() bool {
		if w.pollsCatalog != nil && w.pollsCatalog() {
			return wakeup.Sleep(ctx, w.opts.FollowPoll) == nil
		}
		_, _, ok := sub.wait(ctx)
		return ok
	}, sub.Close
}

// watchCatalog waits for published or mirrored rows. A writer stops after one polling interval, so
// that the next request finds the shard's owner as soon as there is one.
func (w waitingPull) watchCatalog(ctx context.Context) (await func() bool, release func()) {
	key, mirrored := w.src.key(), w.mirrorTails.watch(w.src.stream())
	releaseTip := w.tips.hold(key)
	seen, _ := w.src.tip(ctx) // after an error, the next poll differs and causes one more pull
	var unseen segment.Seq    // the first mirrored row that no pull has followed
	return func() bool {
		for began, _ := w.tips.turn(key); ; {
			tail := mirrored.tail(ctx, w.src.newestChain())
			from := unseen
			if unseen = tail.next; tail.mayHave(w.src.stream(), from) {
				return true
			}
			turn, left := w.tips.turn(key)
			if turn != began || tail.absorbPoll != 0 {
				if now, err := w.tips.get(ctx, key, tail.absorbPoll, w.src.tip); now != seen || err != nil && !errors.Is(err, catalog.ErrNotFound) && turn != began {
					seen = now
					return true
				}
			}
			if turn != began && w.Forwards() {
				return false
			}
			select {
			case <-mirrored.wake:
			case <-time.After(left):
			case <-ctx.Done():
				return false
			}
			wakeup.Yield(ctx)
		}
	}, func() { mirrored.Stop(); releaseTip() }
}
