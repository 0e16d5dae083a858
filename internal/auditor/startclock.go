package auditor

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// startClock tracks whether a jump of the database's clock before this process started could
// still shorten a grace. After one grace of watching that clock, it cannot.
type startClock struct {
	since time.Time // the first reading, by the process's clock
	grace time.Duration
	done  bool
}

func (s *startClock) observe(now time.Time, grace time.Duration) {
	if s.since.IsZero() {
		s.since = now
	}
	s.grace, s.done = grace, s.done || now.Sub(s.since) >= grace
}

// startUnverified reports whether the clocks must be compared before the next delete.
func (g *guard) startUnverified() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.start.done && !g.start.since.IsZero()
}

// advanceAndCompareClocks advances the witness. A new auditor uses the time of that write to
// notice a jump of the database's clock that it was not running to see.
func (a *Auditor) advanceAndCompareClocks(ctx context.Context) error {
	before := a.Clock()
	if err := a.witness.Advance(ctx); err != nil {
		return err
	}
	g := a.guard
	if !g.startUnverified() {
		return nil
	}
	written, err := a.witness.Written(ctx)
	if err != nil || written.IsZero() {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	now, last, held := a.Clock(), g.state.last, g.state.heldUntil
	w := write{store: written, before: last.database.Add(before.Sub(last.after)), after: last.database.Add(now.Sub(last.before))}
	var why string
	if g.state, why = judgeStore(g.state, w, now, g.start.grace); why != "" {
		return errors.Join(fmt.Errorf("%w: %s", errHeld, why), g.say(ctx, held, why, g.start.grace))
	}
	g.start.done = true
	return nil
}
