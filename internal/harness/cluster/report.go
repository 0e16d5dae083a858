//go:build unix

package cluster

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Limits on what a failed run prints.
const maxFindings, maxEvents = 40, 60

// slowAppend is how long an append must take to be listed among the events, next to its causes.
const slowAppend = 20 * time.Second

// report records what a run did and found. It is safe for concurrent use.
type report struct {
	mu               sync.Mutex
	counts           map[string]int
	slowest          time.Duration // append since the last call of paused
	pauses           map[string][]time.Duration
	findings, events []string
	progress         io.Writer // if set, it gets each finding and event at once
}

func newReport() *report {
	return &report{counts: map[string]int{}, pauses: map[string][]time.Duration{}}
}

func (r *report) complain(format string, args ...any) {
	r.record(&r.findings, "FINDING: "+fmt.Sprintf(format, args...))
}

func (r *report) event(format string, args ...any) { r.record(&r.events, fmt.Sprintf(format, args...)) }

func (r *report) record(to *[]string, text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*to = append(*to, time.Now().Format("15:04:05.000 ")+text)
	if r.progress != nil {
		fmt.Fprintln(r.progress, (*to)[len(*to)-1])
	}
}

// add raises a counter and returns its new value.
func (r *report) add(what string, n int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counts[what] += n
	return r.counts[what]
}

func (r *report) count(what string) int { return r.add(what, 0) }

// appended records how long an append took, including its retries.
func (r *report) appended(d time.Duration) {
	r.mu.Lock()
	slowest := d > r.slowest
	r.slowest = max(r.slowest, d)
	r.mu.Unlock()
	if slowest && d > slowAppend {
		r.event("  an append took %.1fs", d.Seconds())
	}
}

// paused attributes the slowest append since the previous call to a fault.
func (r *report) paused(fault string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pauses[fault], r.slowest = append(r.pauses[fault], r.slowest), 0
}

func (r *report) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var b strings.Builder
	for _, what := range slices.Sorted(maps.Keys(r.counts)) {
		fmt.Fprintf(&b, "%9d  %s\n", r.counts[what], what)
	}
	for _, fault := range slices.Sorted(maps.Keys(r.pauses)) {
		d := slices.Sorted(slices.Values(r.pauses[fault]))
		fmt.Fprintf(&b, "slowest append during %-20s median %5.2fs, maximum %5.2fs of %d\n", fault+":", d[len(d)/2].Seconds(), d[len(d)-1].Seconds(), len(d))
	}
	return b.String()
}

// failure ends with the first finding, because later ones often follow from it and CI shows only
// the end of the output.
func (r *report) failure() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.findings) == 0 {
		return nil
	}
	events := strings.Join(r.events[max(0, len(r.events)-maxEvents):], "\n")
	findings := strings.Join(r.findings[:min(len(r.findings), maxFindings)], "\n")
	return fmt.Errorf("last events:\n%s\nfindings:\n%s\nfirst of %d: %s", events, findings, len(r.findings), oneLine(r.findings[0]))
}

// oneLine keeps the start and the last line of a finding. If it quotes a process's log, that line is the cause.
func oneLine(finding string) string {
	lines := strings.Split(strings.TrimSpace(finding), "\n")
	if len(lines) == 1 {
		return lines[0]
	}
	return fmt.Sprintf("%.120s ... %s", lines[0], lines[len(lines)-1])
}
