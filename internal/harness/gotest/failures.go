package main

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// The list of failed tests has to fit into the end of a stage's output, which is all that CI shows.
const (
	failureListLines = 24
	failureLineRunes = 600
)

// messageStart matches the first line of a test's message or of a crash.
var messageStart = regexp.MustCompile(`^(    \S+\.go:\d+: |panic: |fatal error: )`)

// failure is a failed test with a summary of its output.
type failure struct {
	testID
	lines []string
}

// messageLines returns the first and last line of each message. The output of go test does not
// distinguish errors from logs.
func messageLines(output []string) (kept []string) {
	lines := slices.DeleteFunc(strings.Split(strings.Join(output, ""), "\n"), func(line string) bool {
		line = strings.TrimSpace(line)
		return line == "" || strings.HasPrefix(line, "--- FAIL")
	})
	for i, line := range lines {
		endsMessage := i == len(lines)-1 || messageStart.MatchString(lines[i+1])
		if endsMessage || messageStart.MatchString(line) {
			kept = append(kept, strings.TrimSpace(line))
		}
	}
	return kept
}

// printFailures names every failed test, and divides the remaining lines among their last messages.
func printFailures(out io.Writer, failed []failure) {
	withOutput := 0
	for _, f := range failed {
		if len(f.lines) > 0 {
			withOutput++
		}
	}
	share := max((failureListLines-len(failed))/max(withOutput, 1), 2)
	fmt.Fprintln(out, "Failed tests:")
	for _, f := range failed {
		fmt.Fprintf(out, "  %s\n", f.testID)
		for _, line := range f.lines[max(len(f.lines)-share, 0):] {
			fmt.Fprintf(out, "      %.*s\n", failureLineRunes, line)
		}
	}
}
