package sim

import (
	"fmt"
	"hash/fnv"
	"io"
	"strconv"
	"time"
)

// tailMax is how much of the end of a trace a failure shows.
const tailMax = 400

// trace is what happened, in order. Sim.mu guards it.
type trace struct {
	all   io.Writer   // nil: only the tail is kept
	lines []traceLine // a ring
	n     int
	hash  uint64
	began time.Time
}

type traceLine struct {
	step int
	at   time.Duration
	who  string
	what string
	key  string
	fate Fault
}

func (e *traceLine) String() string {
	s := fmt.Sprintf("%6d %12v %-5s %s %s", e.step, e.at, e.who, e.what, e.key)
	if e.fate != FaultNone {
		s += " ** " + string(e.fate)
	}
	return s
}

// add takes in a step.
func (t *trace) add(c *call, f fate) {
	if c.inline {
		t.aside(c, f)
		return
	}
	t.line(traceLine{who: c.p.name, what: c.what, key: c.key, fate: f.kind}, false)
}

// aside takes in what happened at its own time: its place among the steps of one moment
// is not the seed's to say.
func (t *trace) aside(c *call, f fate) {
	t.line(traceLine{who: c.p.name, what: c.what, key: c.key, fate: f.kind}, true)
}

// note takes in an event.
func (t *trace) note(who, what, detail string) {
	t.line(traceLine{who: who, what: "-- " + what, key: detail}, false)
}

func (t *trace) line(e traceLine, aside bool) {
	e.at = time.Since(t.began)
	h := fnv.New64a()
	text := strconv.AppendInt(make([]byte, 0, 256), int64(e.at), 10)
	for _, field := range []string{e.who, e.what, e.key, string(e.fate)} {
		text = append(append(text, ' '), field...)
	}
	_, _ = h.Write(text)
	if aside {
		t.hash += h.Sum64()
	} else {
		t.hash = t.hash*1099511628211 + h.Sum64()
	}
	t.n++
	e.step = t.n
	if t.all != nil {
		_, _ = fmt.Fprintln(t.all, e.String())
	}
	if len(t.lines) < tailMax {
		t.lines = append(t.lines, e)
		return
	}
	t.lines[(t.n-1)%tailMax] = e
}

// tail is the last lines.
func (t *trace) tail(n int) []string {
	n = min(n, len(t.lines))
	out := make([]string, 0, n)
	for i := t.n - n; i < t.n; i++ {
		out = append(out, t.lines[i%tailMax].String())
	}
	return out
}
