package witness

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
)

var errNextRound = errors.New("the witness has not advanced yet")

// advancement is the progress of one call that advances the witness. The turn is held.
type advancement struct {
	*Witness
	start     Mark // the catalog's mark when the call began
	inBucket  object
	inCatalog record
	raced     error // why the last publication failed
	pauses    int
}

// done reports whether a mark that was committed during this call is published. One that was
// pending before proves nothing.
func (a *advancement) done() bool { return a.inBucket.after(a.start) }

// round publishes at most one mark, and returns errNextRound if that is not enough.
func (a *advancement) round(ctx context.Context) error {
	if err := a.catchUp(ctx); err != nil || a.done() {
		return err
	}
	a.raced = a.publishNext(ctx, &a.inBucket, &a.inCatalog)
	switch {
	case a.raced == nil && a.done():
		return nil
	case a.raced == nil, lostRace(a.raced), errors.Is(a.raced, catalog.ErrConflict):
		return errNextRound
	case errors.Is(a.raced, catalog.ErrAmbiguous): // the next round reads the outcome, and an extra mark is harmless
		return errNextRound
	}
	return fmt.Errorf("advance the witness: %w", a.raced)
}

// catchUp reads both marks if they may have changed, and gives another process time to publish a pending one.
func (a *advancement) catchUp(ctx context.Context) (err error) {
	for ; ; a.pauses++ {
		mayBeOutdated := a.raced != nil || a.inBucket.Mark != a.inCatalog.Mark || a.inBucket.etag == ""
		if mayBeOutdated {
			err = a.reread(ctx)
			if err != nil || a.done() {
				return err
			}
		}
		pending := a.inCatalog.Mark != a.inBucket.Mark
		// With a slow bucket, the read after each pause would take longer than being throttled.
		if !pending || !a.rotates.Load() || a.pauses >= pendingPauses || a.slowBucket() {
			return nil
		}
		if err := wakeup.Sleep(ctx, firstPause<<a.pauses); err != nil {
			return err
		}
	}
}
