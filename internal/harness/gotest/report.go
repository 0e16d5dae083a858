package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/harness/effort"
)

// The totals list the slowest tests, to show where a stage's time goes.
const (
	slowSeconds = 10
	slowListed  = 5
)

// testID names a test or subtest. An empty Test stands for the package itself.
type testID struct{ Package, Test string }

func (id testID) String() string { return id.Package + " " + id.Test }

// event is a line of go test -json.
type event struct {
	testID
	Action, Output string
	Elapsed        float64 // seconds
}

// report is the io.Writer that reads the output of go test -json.
type report struct {
	short, noSkips bool
	tiers          tiers
	required       testSet // must run

	out     io.Writer
	began   time.Time
	partial []byte                         // an unfinished line
	output  map[string]map[string][]string // by package and test, until it passes
	ended   map[testID]bool
	slow    []event
	failed  []failure
	skipped []string // with their reasons
	left    int      // skipped tests that a slower tier runs
}

func newReport(out io.Writer) *report {
	return &report{out: out, began: time.Now(), output: map[string]map[string][]string{}, ended: map[testID]bool{}}
}

func (r *report) Write(p []byte) (int, error) {
	r.partial = append(r.partial, p...)
	for {
		line, rest, complete := bytes.Cut(r.partial, []byte("\n"))
		if !complete {
			return len(p), nil
		}
		r.partial = rest
		var e event
		if json.Unmarshal(line, &e) != nil {
			e = event{Action: "build-output", Output: string(line) + "\n"}
		}
		r.add(e)
	}
}

func (r *report) add(e event) {
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "output":
		if r.output[e.Package] == nil {
			r.output[e.Package] = map[string][]string{}
		}
		if !strings.HasPrefix(e.Output, "=== ") && e.Output != "PASS\n" {
			r.output[e.Package][e.Test] = append(r.output[e.Package][e.Test], e.Output)
		}
	case "pass", "fail", "skip":
		if e.Test == "" {
			r.endPackage(e)
		} else {
			r.endTest(e)
		}
	}
}

func (r *report) endTest(e event) {
	r.ended[e.testID] = true
	if e.Elapsed >= slowSeconds {
		r.slow = append(r.slow, e)
	}
	switch e.Action {
	case "fail":
		r.failed = append(r.failed, failure{e.testID, messageLines(r.output[e.Package][e.Test])})
		return
	case "skip":
		if r.runsInAnotherTier(e.testID) {
			r.left++
		} else {
			reason := slices.DeleteFunc(r.output[e.Package][e.Test], func(line string) bool { return strings.Contains(line, "--- SKIP") })
			r.skipped = append(r.skipped, "  "+e.String()+"\n"+strings.Join(reason, ""))
		}
	}
	delete(r.output[e.Package], e.Test)
}

// runsInAnotherTier reports whether a skipped test is one that a slower tier runs.
func (r *report) runsInAnotherTier(id testID) bool {
	top, _, _ := strings.Cut(id.Test, "/")
	if strings.Contains(strings.Join(r.output[id.Package][id.Test], ""), effort.SkipMessage) {
		return !r.noSkips || slices.Contains(r.tiers.release[id.Package], top)
	}
	if !r.short {
		return false
	}
	return !r.noSkips || slices.Contains(r.tiers.long[id.Package], top)
}

// endPackage prints the output of the tests that failed or never ended, then the package's result.
func (r *report) endPackage(e event) {
	output := r.output[e.Package]
	delete(r.output, e.Package)
	if e.Action == "fail" {
		for _, test := range slices.Sorted(maps.Keys(output)) {
			if test != "" {
				fmt.Fprintf(r.out, "=== %s\n%s", test, strings.Join(output[test], ""))
			}
		}
	}
	if e.Action != "skip" { // a package without tests
		fmt.Fprint(r.out, strings.Join(output[""], ""))
	}
}

// finish prints the totals. It returns the failures that the exit code of go test does not show.
func (r *report) finish(name string) error {
	slices.SortFunc(r.slow, func(a, b event) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	for _, e := range r.slow[:min(len(r.slow), slowListed)] {
		fmt.Fprintf(r.out, "slow %4.0fs %s\n", e.Elapsed, e.testID)
	}
	var errs []error
	if len(r.skipped) > 0 {
		fmt.Fprintf(r.out, "Skipped tests:\n%s", strings.Join(r.skipped, ""))
		if r.noSkips {
			errs = append(errs, errors.New("NO_SKIPS=1 forbids skipped tests"))
		}
	}
	if len(r.failed) > 0 {
		printFailures(r.out, r.failed)
	} else if missing := r.missing(); len(missing) > 0 {
		errs = append(errs, fmt.Errorf("these tests did not run:\n  %s", strings.Join(missing, "\n  ")))
	}
	if len(r.ended) == 0 {
		errs = append(errs, errors.New("no test ran"))
	}
	skipped := len(r.skipped) + r.left
	fmt.Fprintf(r.out, "DONE %s: %d tests passed, %d failed, %d skipped in %v\n", strings.TrimSuffix(name, ".json"),
		len(r.ended)-len(r.failed)-skipped, len(r.failed), skipped, time.Since(r.began).Round(time.Second))
	return errors.Join(errs...)
}

func (r *report) missing() (tests []string) {
	for pkg, names := range r.required {
		for _, name := range names {
			if id := (testID{pkg, name}); !r.ended[id] {
				tests = append(tests, id.String())
			}
		}
	}
	slices.Sort(tests)
	return tests
}
