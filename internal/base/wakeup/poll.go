package wakeup

import (
	"context"
	"errors"
	"log/slog"
	"time"
)

// remindAfter is how long a poll that keeps failing stays silent after a warning.
const remindAfter = 10 * time.Minute

// ErrStop is what a step returns to end its poll. It is not a failure.
var ErrStop = errors.New("the poll has finished")

// Poll is the schedule of a background task. Set either Every or Pause.
type Poll struct {
	// Every is the pause before each step.
	Every time.Duration
	// Pause computes a pause that varies. Before the first step, last is zero.
	Pause func(last Outcome) time.Duration
	// AtOnce omits the pause before the first step.
	AtOnce bool
	// FixedRate shortens each pause by the time that the last step took.
	FixedRate bool
	// Wait spends a pause, and ends the poll if it fails. The default is Sleep.
	Wait func(context.Context, time.Duration) error
	// Logger, if set, gets Warning for the first of consecutive failures, and then every ten minutes.
	Logger  *slog.Logger
	Warning string
}

// Outcome describes a step that has returned.
type Outcome struct {
	Took time.Duration
	Err  error
}

// Run repeats step in the calling goroutine until ctx ends or step returns ErrStop. Once ctx has
// ended, it starts no step and logs no failure.
func (p Poll) Run(ctx context.Context, step func(context.Context) error) {
	if !p.AtOnce && p.wait(ctx, Outcome{}) != nil {
		return
	}
	var silentUntil time.Time
	for ctx.Err() == nil {
		began := time.Now()
		err := step(ctx)
		switch {
		case errors.Is(err, ErrStop), ctx.Err() != nil:
			return
		case err == nil:
			silentUntil = time.Time{}
		case p.Logger != nil && !began.Before(silentUntil):
			p.Logger.WarnContext(ctx, p.Warning, "error", err)
			silentUntil = began.Add(remindAfter)
		}
		if p.wait(ctx, Outcome{Took: time.Since(began), Err: err}) != nil {
			return
		}
	}
}

func (p Poll) wait(ctx context.Context, last Outcome) error {
	pause := p.Every
	if p.Pause != nil {
		pause = p.Pause(last)
	}
	if p.FixedRate {
		pause -= last.Took
	}
	if p.Wait != nil {
		return p.Wait(ctx, pause)
	}
	return Sleep(ctx, pause)
}

// Repeat is Run for a step that neither fails nor ends the poll.
func (p Poll) Repeat(ctx context.Context, step func()) {
	p.Run(ctx, func(context.Context) error {
		step()
		return nil
	})
}
