package statetable

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
)

// RetryPolicy says when a read-modify-write of state records starts again. The zero value repeats
// it after every catalog.ErrConflict, each of which shows that another update has made progress.
type RetryPolicy struct {
	// Attempts, if positive, limits the attempts. Run then returns the error of the last.
	Attempts int
	// On replaces the test for catalog.ErrConflict, for a caller that has its own errors for a lost race.
	On func(error) bool
}

// Run calls attempt until it no longer loses a race. Each attempt must read again what it relies on.
//
// It never repeats after catalog.ErrAmbiguous, because the change could then be applied twice.
// Once ctx has ended, it starts no attempt and returns the cause.
func (p RetryPolicy) Run(ctx context.Context, attempt func() error) error {
	for n := 1; ctx.Err() == nil; n++ {
		err := attempt()
		if n == p.Attempts || !p.lostRace(err) {
			return err
		}
	}
	return context.Cause(ctx)
}

func (p RetryPolicy) lostRace(err error) bool {
	if err == nil || errors.Is(err, catalog.ErrAmbiguous) {
		return false
	}
	if p.On != nil {
		return p.On(err)
	}
	return errors.Is(err, catalog.ErrConflict)
}

// Retry runs attempt with the zero RetryPolicy. It is for an update that Update cannot express, such
// as one that lists records, changes several types at once, or has an encoding other than JSON.
func Retry(ctx context.Context, attempt func() error) error {
	return RetryPolicy{}.Run(ctx, attempt)
}
