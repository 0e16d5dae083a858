package chainread

import (
	"cmp"
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
)

// errFinished ends the last round of a cursor in a closed chain.
var errFinished = errors.New("the chain is closed")

// cursorMode is the mode of a read with a Cursor.
type cursorMode struct{ *Read }

func (c cursorMode) startRound(ctx context.Context) error { return c.catchUp(ctx) }

func (c cursorMode) readLog(ctx context.Context, at Origin) error {
	return c.stayAtOwner(c.Read.readLog(ctx, at))
}

func (c cursorMode) readOwner(ctx context.Context, at Origin) error {
	return c.stayAtOwner(c.Read.readOwner(ctx, at))
}

// stayAtOwner keeps a waiting read going after it has got all of an owner's rows.
func (c cursorMode) stayAtOwner(err error) error {
	if err != nil {
		return err
	}
	if !c.waits() {
		return nil
	}
	c.stopWatching()
	c.cursor.atOwner = true
	return errNextRound
}

// readWithoutOwner lets a waiting read poll the bucket and the mirror.
func (c cursorMode) readWithoutOwner(ctx context.Context, failure error) error {
	if !c.waits() {
		return c.Read.readWithoutOwner(ctx, failure)
	}
	if c.cursor.mirrored == nil {
		c.cursor.mirrored = c.view.mirrorTails.watch("")
	}
	c.cursor.mirrored.tail(ctx, c.chain)
	if err := c.readBucket(ctx); err != nil {
		return err
	}
	if err := c.reportPosition(ctx); err != nil {
		return err
	}
	return cmp.Or(c.cursor.mirrored.await(ctx, c.view.Poll), errNextRound)
}

// endRound waits for an open transaction, and lets the next round move back after a takeover.
func (c cursorMode) endRound(ctx context.Context, err error) error {
	if errors.Is(err, errStop) {
		return err
	}
	if errors.Is(err, errFinished) {
		err = nil
	}
	err = c.verifyRound(ctx, err)
	if err := c.reportPosition(ctx); err != nil {
		return err
	}
	isHeld := errors.Is(err, errOpen) && c.waits()
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case isHeld && c.open.Transaction == 0: // only the owner knows it
		return c.pause(ctx)
	case isHeld:
		return cmp.Or(c.view.Outcomes.Wait(ctx, c.open.Transaction), errNextRound)
	case errors.Is(err, ErrReread), errors.Is(err, catalog.ErrForked):
		return cmp.Or(wakeup.Sleep(ctx, movePoll), errNextRound)
	}
	return c.continueAfter(err)
}

func (c cursorMode) stopWatching() {
	if c.cursor.mirrored != nil {
		c.cursor.mirrored.stop()
	}
}
