//go:build unix

package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// mayFail are the messages that a process may log as an error while a server is away or
// just back. Any other error, and these at any other time, fail the run.
var mayFail = map[string]string{
	"background job failed": "an auditor's duty that met the fault; the next round does it",
}

// window is a time in which background jobs may fail.
type window struct{ from, to time.Time }

// judgeLogs looks for crashes and, in a strict run, for unexpected errors.
func (r *run) judgeLogs() {
	files, err := filepath.Glob(r.site.Dir("logs/*.log"))
	r.must(err)
	logged, lines := map[string]int{}, 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		r.must(err)
		for line := range strings.Lines(string(text)) {
			lines++
			if fault := judgeLine(line, r.windows, logged); fault != "" && (r.strict || !json.Valid([]byte(line))) {
				r.complain("%s: %s", filepath.Base(file), fault)
			}
		}
	}
	if lines <= len(files) {
		r.complain("%d logs hold only their command lines", len(files))
	}
	for message, n := range logged {
		r.add("logged "+message, n)
	}
}

// judgeLine says what is wrong with a line; count gets warnings and errors by message.
func judgeLine(line string, windows []window, count map[string]int) string {
	var l struct {
		Time  time.Time
		Level string
		Msg   string
	}
	if err := json.Unmarshal([]byte(line), &l); err != nil {
		if strings.HasPrefix(line, "panic:") || strings.HasPrefix(line, "fatal error:") || strings.HasPrefix(line, "goroutine ") {
			return "it crashed: " + line
		}
		return "" // what a command says as it ends
	}
	if l.Level == "WARN" || l.Level == "ERROR" {
		count[l.Level+" "+l.Msg]++
	}
	if l.Level != "ERROR" {
		return ""
	}
	inside := slices.ContainsFunc(windows, func(w window) bool { return !l.Time.Before(w.from) && !l.Time.After(w.to) })
	if _, may := mayFail[l.Msg]; may && inside {
		return ""
	}
	return fmt.Sprintf("an error that nothing excuses: %.1000s", line)
}
