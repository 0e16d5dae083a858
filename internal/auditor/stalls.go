package auditor

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/stall"
	"github.com/strandline/strandline/internal/catalog/retries"
	"github.com/strandline/strandline/segment"
)

// reviewTask is the gc duty's periodic review. It has no marker.
const reviewTask = "review"

// stalls tracks the progress of the duties. It is safe for concurrent use.
type stalls struct {
	mu      sync.Mutex
	passes  map[catalog.Duty]*stall.Watch
	failing map[task]*stall.Watch // a pass succeeds although its tasks fail
}

// task is a marker, the settling of one chain, reviewTask or relayTask.
type task struct {
	duty catalog.Duty
	id   string
}

func newStalls(duties []duty) *stalls {
	s := &stalls{passes: map[catalog.Duty]*stall.Watch{}, failing: map[task]*stall.Watch{}}
	for _, d := range duties {
		s.passes[d.name] = new(stall.Watch)
	}
	return s
}

// runBy returns the duty whose passes run the task.
func (t task) runBy() catalog.Duty {
	if t.duty == catalog.DutyDeadBytes || t.duty == catalog.DutyPurge {
		return catalog.DutyGC
	}
	return t.duty
}

// result records an attempt at a task.
func (s *stalls) result(t task, err error) {
	if t.id == "" {
		return // a whole pass; see watchedPass
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		delete(s.failing, t)
		return
	}
	if s.failing[t] == nil && len(s.failing) < maxFailures {
		s.failing[t] = new(stall.Watch)
	}
	if w := s.failing[t]; w != nil {
		w.Result(err)
	}
}

// failingTasks is sorted, so that the same task is reported each time.
func (s *stalls) failingTasks() []task {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Keys(s.failing), func(a, b task) int { return strings.Compare(a.id, b.id) })
}

// show adds the stalled duties to a summary.
func (s *stalls) show(sum *Summary) {
	set := func(duty catalog.Duty, w *stall.Watch) {
		if d := sum.Duties[string(duty)]; w != nil && d.Stalled == "" {
			if d.Stalled = w.Stalled(); d.Stalled != "" {
				sum.Duties[string(duty)] = d
			}
		}
	}
	tasks := s.failingTasks()
	s.mu.Lock()
	defer s.mu.Unlock()
	for duty, w := range s.passes {
		set(duty, w)
	}
	for _, t := range tasks {
		set(t.runBy(), s.failing[t])
	}
}

// watchedPass is pass for a scheduled duty. Waiting for its turn is not a stall.
func (a *Auditor) watchedPass(ctx context.Context, d duty) (int, error) {
	w := a.stalls.passes[d.name]
	defer w.End()
	worked, err := a.pass(w.Begin(ctx), d)
	w.Result(err)
	return worked, err
}

// forgetSettledChains drops the chains that no longer fail to settle. A run without an error does
// not show that: it may have passed over failed slots that are waiting for a retry.
func (a *Auditor) forgetSettledChains(ctx context.Context, rows []catalog.ChainRow) {
	tasks := slices.DeleteFunc(a.stalls.failingTasks(), func(t task) bool { return t.duty != catalog.DutySettle })
	if len(tasks) == 0 {
		return
	}
	debts, err := a.Catalog.Debts(ctx)
	retrying := err != nil || debts.Markers[catalog.DutySettle].Attempts > 0
	for _, t := range tasks {
		i := slices.IndexFunc(rows, func(r catalog.ChainRow) bool { return catalog.ChainID(r.Chain) == t.id })
		if i < 0 || !owesSettle(&rows[i]) || !retrying && !a.lastSettleFailed(rows[i].Chain) {
			a.stalls.result(t, nil)
		}
	}
}

func (a *Auditor) lastSettleFailed(chain segment.Chain) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.chains[chain].fails > 0
}

// forgetFinishedTasks drops the failed tasks that another auditor has completed since.
func (a *Auditor) forgetFinishedTasks(ctx context.Context) {
	for _, t := range a.stalls.failingTasks() {
		if t.id == reviewTask || t == (task{catalog.DutySweep, relayTask}) || t.duty == catalog.DutySettle { // these are not taken from a queue
			continue
		}
		m, err := a.Catalog.Marker(ctx, t.duty, t.id)
		switch {
		case errors.Is(err, catalog.ErrNotFound), err == nil && (!retries.IsFailure(m.LastError) || a.alreadyDeleted(ctx, m)):
			a.stalls.result(t, nil)
		case err != nil:
			return // the next call checks again
		}
	}
}
