package chainread

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// This file decides whether a trim, a delete or a forgotten stream has taken rows that a follow had yet to deliver.

// recheckAfter is the pause after which a follow of an absent stream reads the horizon again.
const recheckAfter = 10 * time.Second

// streamWatch tells whether a follow can have overlooked rows of a stream that was forgotten. A
// published row keeps its stream in the catalog for at least one read grace, so a follow that
// polls more often has seen every row, whatever the horizon says.
type streamWatch struct {
	polled  time.Time     // of the last poll that the follow has caught up with
	longest time.Duration // between two polls, since it was last known to have missed nothing
	checked segment.Pos   // its position when it was last compared with the horizon

	tip   tip // the latest, whether or not the follow has reached it
	tipAt time.Time
}

func (w *streamWatch) pause() time.Duration { return max(w.longest, time.Since(w.polled)) }

func (w *streamWatch) caughtUp(polled time.Time, exists bool) {
	if w.polled = polled; exists {
		w.longest = 0
	}
}

// watchedThroughout reports whether no pause between the follow's polls reached the read grace.
func (f *following) watchedThroughout(ctx context.Context) (bool, error) {
	if f.watch.polled.IsZero() {
		return false, nil
	}
	settings, err := f.view.Catalog.Settings(ctx)
	if err != nil {
		return false, err
	}
	now, err := f.view.Catalog.Now(ctx)
	if err != nil {
		return false, err
	}
	return f.watch.pause() < settings.ReadGrace.Reading(now, catalog.DefaultReadGrace), nil
}

// checkAbsent fails if the stream, which the catalog lacked at the last poll, may have been
// forgotten with rows that were not delivered.
func (f *following) checkAbsent(ctx context.Context) error {
	w := &f.watch
	w.longest = w.pause()
	justChecked := w.checked == f.next && w.longest < recheckAfter
	if justChecked || f.atStart() {
		return nil
	}
	next, err := forgotten.SkipGap(ctx, f.view.Catalog, f.q.Stream, f.next, nil)
	if err != nil {
		return err
	}
	if next != f.next {
		if continuous, err := f.watchedThroughout(ctx); !continuous {
			return cmp.Or[error](err, &coldload.ReadError{Stream: f.q.Stream, At: f.next, First: next, Kind: coldload.ErrDeleted, Err: forgotten.ErrGap})
		}
	}
	f.next, w.checked, w.longest = next, next, 0
	return nil
}

// skipTrim takes the error of a source whose next rows are gone. It moves past them if none was to be delivered.
func (f *following) skipTrim(ctx context.Context, gone error) error {
	if f.atStart() {
		return f.skipTo(firstRemaining(gone, f.next.Epoch), gone)
	}
	if f.q.Stream == "" { // every expired row of a chain should have been delivered
		return gone
	}
	if errors.Is(gone, forgotten.ErrGap) {
		if continuous, err := f.watchedThroughout(ctx); !continuous {
			return cmp.Or(err, gone)
		}
	}
	next, err := f.afterEmptyTrim(ctx)
	if err != nil {
		return err
	}
	return f.skipTo(next, gone)
}

func (f *following) skipTo(next segment.Pos, gone error) error {
	if !f.next.Less(next) {
		return gone
	}
	f.next = next
	return nil
}

// afterEmptyTrim returns the stream's first live position if no row was between it and the read's, and otherwise zero.
// The next ref records the stream's row before its first. If the trim falls within a ref, only the deleted rows themselves show that.
func (f *following) afterEmptyTrim(ctx context.Context) (none segment.Pos, _ error) {
	p, err := f.view.Catalog.Plan(ctx, catalog.PlanRequest{Stream: f.q.Stream, From: f.next, Limit: 1})
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return none, err
	}
	if len(p.Refs) == 0 {
		pastLastRow := p.Stream.Last.Less(f.next)
		pastOwnTrim := !f.next.Less(p.Stream.LiveFrom)
		if pastLastRow && pastOwnTrim { // only other streams' rows have expired
			return p.LiveFrom, nil
		}
		return none, nil
	}
	first := &p.Refs[0]
	live := segment.Later(p.LiveFrom, p.LiveIn(first.Epoch))
	if first.Straddles(live) && f.view.Streams != nil {
		if next, ok := f.view.Streams.SkipTrim(ctx, f.q.Stream, f.next); ok {
			return next, nil
		}
		return none, nil
	}
	trimmedWithinRef := first.FirstPos().Less(live)
	missedEarlierRow := !first.PrevLast.Less(f.next)
	if trimmedWithinRef || missedEarlierRow {
		return none, nil
	}
	return first.FirstPos(), nil
}

// observeTip announces a delete that a tip shows. The follow itself continues, for callers that began after it.
func (f *following) observeTip(ctx context.Context, t tip) error {
	if f.q.Stream == "" {
		return nil
	}
	// If a new stream was uploaded between two polls, the delete looks like a trim of all the old rows.
	w := &f.watch
	trimmedSince := !w.tipAt.IsZero() && w.tip.liveFrom.Less(t.liveFrom)
	knownEnd := segment.Later(w.tip.next, f.delivered.Next())
	hasOnlyNewRows := t.hasRows() && !t.liveFrom.Less(knownEnd)
	if trimmedSince && hasOnlyNewRows {
		deleted, err := f.view.DeletedWithin(ctx, f.q.Stream, time.Since(w.tipAt)+f.view.Poll)
		if err != nil {
			return err
		}
		if deleted {
			t.deletedBefore = t.liveFrom
		}
	}
	w.tip, w.tipAt = t, time.Now()
	f.view.deletes.announce(f.q.Stream, t.deletedBefore)
	return nil
}

func (f *following) observeNewTip(ctx context.Context) error {
	if f.q.Stream == "" {
		return nil
	}
	t, err := f.view.tipOf(ctx, f.of)
	if err != nil {
		return err
	}
	return f.observeTip(ctx, t)
}

// checkSameStream keeps the mirrored rows of a new stream from following those of a deleted one. A delete
// first publishes the stream's rows, so there was no delete if the last delivered row is still unpublished.
func (f *following) checkSameStream(ctx context.Context, tail *mirrorTail) error {
	mayBeDeleted := f.q.Stream != "" && f.delivered.Less(tail.pos(tail.absorbed))
	if !mayBeDeleted || !tail.mayHave(f.q.Stream, f.next.Seq) {
		return nil
	}
	t, err := f.view.tips.getAlone(ctx, f.of, tail.rowsPoll)
	if err != nil {
		return err
	}
	return f.observeTip(ctx, t)
}
