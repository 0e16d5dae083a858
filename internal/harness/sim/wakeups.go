package sim

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/base/wakeup"
)

// yielder is a goroutine that has woken and waits in wakeup.Yield. Resuming it is not a step: it
// takes no time, has no fault and is not in the trace.
type yielder struct {
	task   string
	site   uint64
	resume chan struct{} // closed for its turn; a value asks for its site
}

// compare orders by identity, never by arrival.
func (y *yielder) compare(o *yielder) int {
	return cmp.Or(strings.Compare(y.task, o.task), cmp.Compare(y.site, o.site))
}

// named returns a context for one of the activities of a process.
func named(ctx context.Context, name string) context.Context { return wakeup.Of(ctx).Start(ctx, name) }

// yield implements wakeup.Task.Await.
func (p *process) yield(task string) {
	s, y := p.sim, &yielder{task: task, resume: make(chan struct{}, 1)}
	s.mu.Lock()
	if s.direct || p.dead {
		s.mu.Unlock()
		return
	}
	s.yielders = append(s.yielders, y)
	s.mu.Unlock()
	s.poke()
	for asked := true; asked; {
		select {
		case _, asked = <-y.resume:
		case <-p.ctx.Done():
			return
		}
		if asked {
			s.mu.Lock()
			y.site, _ = caller()
			s.mu.Unlock()
		}
	}
}

// resumeNext resumes the first yielder, together with any that has the same identity, and reports
// whether there was one. All other goroutines must be blocked.
func (s *Sim) resumeNext() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.yielders) == 0 {
		return false
	}
	first := slices.MinFunc(s.yielders, (*yielder).compare)
	if first.site == 0 && slices.ContainsFunc(s.yielders, func(y *yielder) bool { return y != first && y.task == first.task }) {
		first.site = 1 // in case its process has died
		first.resume <- struct{}{}
		return true
	}
	s.yielders = slices.DeleteFunc(s.yielders, func(y *yielder) bool {
		if y.compare(first) != 0 {
			return false
		}
		close(y.resume)
		return true
	})
	return true
}
