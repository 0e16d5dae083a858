package broker

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
)

// MaxWait is the longest time for which a pull may wait.
const MaxWait = time.Minute

// waitingPull repeats a pull until it yields something or the time is up.
type waitingPull struct {
	*Session
	of   chainread.Selection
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
		defer chainread.OnClose(w.opts.Stopping, cancel)()
		arrivals := w.Session.rows.WatchArrivals(waiting, w.of)
		defer arrivals.Close()
		for !w.pullOnce(ctx, yield) {
			if w.awaitRows(waiting, arrivals) {
				continue
			}
			if ctx.Err() != nil {
				yield(Row{}, context.Cause(ctx))
			}
			return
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

// awaitRows reports whether to pull again. Without the shard, a writer stops waiting after one polling
// interval, so that the next request finds the shard's owner as soon as there is one.
func (w waitingPull) awaitRows(ctx context.Context, arrivals *chainread.Arrivals) bool {
	open := w.open.Transaction
	*w.open = chainread.OpenTransaction{}
	switch {
	case open != 0:
		return w.Outcomes().Wait(ctx, open) == nil
	case arrivals.AtOwner() && w.pollsCatalog != nil && w.pollsCatalog():
		return wakeup.Sleep(ctx, w.opts.FollowPoll) == nil
	}
	return arrivals.Await(ctx, w.Forwards())
}
