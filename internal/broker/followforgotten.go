package broker

import (
	"cmp"
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// recheckAfter is the pause after which a follower of an absent stream reads the horizon again.
const recheckAfter = 10 * time.Second

// streamWatch tells whether a follower can have overlooked rows of a stream that was forgotten. A
// published row keeps its stream in the catalog for at least one read grace, so a follower that
// polls more often has seen every row, whatever the horizon says.
type streamWatch struct {
	polled  time.Time     // of the last poll that the follower has caught up with
	longest time.Duration // between two polls, since it was last known to have missed nothing
	checked segment.Pos   // its position when it was last compared with the horizon
}

func (w *streamWatch) pause() time.Duration { return max(w.longest, time.Since(w.polled)) }

func (w *streamWatch) caughtUp(polled time.Time, exists bool) {
	if w.polled = polled; exists {
		w.longest = 0
	}
}

// hasPosition reports whether the client relies on receiving every row after a position.
func (f *follower) hasPosition() bool { return f.resumed || f.sent != segment.Pos{} }

// watchedThroughout reports whether no pause between the follower's polls reached the read grace.
func (f *follower) watchedThroughout(ctx context.Context) (bool, error) {
	if f.watch.polled.IsZero() {
		return false, nil
	}
	settings, err := f.catalog.Settings(ctx)
	if err != nil {
		return false, err
	}
	now, err := f.catalog.Now(ctx)
	return err == nil && f.watch.pause() < settings.ReadGrace.Reading(now, catalog.DefaultReadGrace), err
}

// checkAbsent fails if the stream, which the catalog lacked at the last poll, may have been
// forgotten with rows that the client has not received.
func (f *follower) checkAbsent(ctx context.Context) error {
	name, w := f.src.stream(), &f.watch
	if w.longest = w.pause(); name == "" || !f.hasPosition() || w.checked == f.pos && w.longest < recheckAfter {
		return nil
	}
	next, err := forgotten.SkipGap(ctx, f.catalog, name, f.pos, nil)
	if err != nil {
		return err
	}
	if next != f.pos {
		if continuous, err := f.watchedThroughout(ctx); !continuous {
			return cmp.Or[error](err, &coldload.ReadError{Stream: name, At: f.pos, First: next, Kind: coldload.ErrDeleted, Err: forgotten.ErrGap})
		}
	}
	f.pos, w.checked, w.longest = next, next, 0
	return nil
}
