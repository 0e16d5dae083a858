package bulk

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/strandline/strandline/internal/base/printable"
)

// maxStreamsNamed keeps an error short when --key-field feeds many streams.
const maxStreamsNamed = 10

// PartialError is the failure of a batch of which some appends were acknowledged.
type PartialError struct {
	err        error
	line, last int
	missing    map[string]int // each incomplete stream's first line that was not acknowledged
	split      bool           // one of those streams also has acknowledged rows in the batch
}

// partialFailure returns nil if none of the batch was acknowledged.
func partialFailure(b *rowBatch, err error) *PartialError {
	e := &PartialError{err: err, line: b.line, last: b.last, missing: map[string]int{}}
	begun := map[string]bool{}
	for _, s := range slices.Concat(b.rounds...) {
		if s.acknowledged {
			begun[s.stream] = true
		} else if _, known := e.missing[s.stream]; !known {
			e.missing[s.stream] = s.line
			e.split = e.split || begun[s.stream]
		}
	}
	if len(begun) == 0 {
		return nil
	}
	return e
}

func (e *PartialError) Unwrap() error { return e.err }

func (e *PartialError) Error() string {
	rows := "the rows"
	if e.split {
		rows = "some or all rows"
	}
	names := slices.Sorted(maps.Keys(e.missing))
	text := fmt.Sprintf("%v; lines %d to %d were acknowledged only in part, without %s of %s %q",
		e.err, e.line, e.last, rows, printable.Count(len(names), "stream"), names[:min(len(names), maxStreamsNamed)])
	if len(names) > maxStreamsNamed {
		text += fmt.Sprintf(" and %d more", len(names)-maxStreamsNamed)
	}
	return text
}

// ListMissing prints where each stream must resume, unless the error's text is enough for that.
func (e *PartialError) ListMissing(w io.Writer) {
	if !e.split && len(e.missing) <= maxStreamsNamed {
		return
	}
	out := bufio.NewWriter(w)
	for _, stream := range slices.Sorted(maps.Keys(e.missing)) {
		fmt.Fprintf(out, "strandline: not acknowledged from line %d: %q\n", e.missing[stream], stream)
	}
	_ = out.Flush() // the command is already failing
}
