package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/segment"
)

func (a *rowCommands) listStreams(ctx context.Context, c *client.Client, o client.ListOptions) error {
	list := streamList{out: a.out, stderr: a.err, json: a.json, long: o.Details, live: o.Live}
	for s, err := range c.ListStreams(ctx, o) {
		if err != nil {
			return err
		}
		line := lineOfListed(&s.Stream)
		line.AsOf = a.asOf
		if o.Details {
			line.StreamDetails = &s.Details
		}
		if err := list.add(line); err != nil {
			return err
		}
	}
	return list.finish()
}

func lineOfListed(s *client.Stream) streamLine {
	return streamLine{
		Name: s.Name, LiveFrom: positionOut(s.LiveFrom), Last: positionOut(s.Last), Deleted: s.Deleted,
		Unpublished: positionOut(s.Unpublished), Created: s.Created.UTC().Format(createdForm),
	}
}

func (s *streamLine) hasRowsToUpload() bool {
	return segment.Pos(s.Last).Less(segment.Pos(s.Unpublished))
}

// detailCells are the columns that --long adds.
func detailCells(s *streamLine) []string {
	d := s.StreamDetails
	about, written, age := "", "-", "-"
	if d.Partial || s.hasRowsToUpload() {
		about = ">"
	} else if d.Estimated {
		about = "~"
	}
	if !d.LastWrite.IsZero() {
		written = d.LastWrite.Format(time.RFC3339)
	}
	if d.Retention != nil {
		age = ruleText(*d.Retention)
	}
	return []string{about + countText(d.Rows), about + bytesText(d.Bytes), num(d.Shard), written, age}
}

// pageOfStreams is how many streams are held in memory and printed at once.
const pageOfStreams = 1000

// streamList prints a table or a JSON array page by page. The array is closed only by finish,
// so a listing that failed halfway is not valid JSON.
type streamList struct {
	out       io.Writer
	stderr    io.Writer
	json      bool
	long      bool
	live      bool
	page      []streamLine
	started   bool
	lacksRows bool   // a printed size omits rows that are not uploaded
	widths    [8]int // of all columns but the last; they only grow, so that pages line up
}

func (l *streamList) add(s streamLine) error {
	if l.page = append(l.page, s); len(l.page) < pageOfStreams {
		return nil
	}
	return l.flush()
}

func (l *streamList) flush() (err error) {
	if l.json {
		err = l.printElements()
	} else {
		err = l.printRows()
	}
	l.page = l.page[:0]
	return err
}

func (l *streamList) finish() error {
	if !l.started && len(l.page) == 0 {
		fmt.Fprintln(l.stderr, "strandline: no streams found")
		if l.live && !l.json {
			fmt.Fprintln(l.stderr, "strandline: use --all to include deleted and emptied streams")
		}
	}
	if err := l.flush(); err != nil {
		return err
	}
	if l.lacksRows {
		fmt.Fprintln(l.out, "\nA > marks a lower bound. ROWS and BYTES do not count rows until they are uploaded.")
	}
	if !l.json {
		return nil
	}
	end := "[]\n"
	if l.started {
		end = "\n]\n"
	}
	_, err := io.WriteString(l.out, end)
	return err
}

func (l *streamList) printElements() error {
	if len(l.page) == 0 {
		return nil
	}
	array, err := json.MarshalIndent(l.page, "", "  ")
	if err != nil {
		return err
	}
	if l.started {
		array[0] = ','
	}
	if l.started = true; isTerminal(l.out) {
		array = printable.JSON(array)
	}
	_, err = l.out.Write(array[:len(array)-len("\n]")])
	return err
}

func (l *streamList) printRows() error {
	var rows [][]string
	if !l.started {
		rows, l.started = append(rows, []string{"STREAM", "LIVE FROM", "LAST", "STATE"}), true
		if l.long {
			rows[0] = slices.Insert(rows[0], 1, "ROWS", "BYTES", "SHARD", "LAST WRITE", "RULE")
		}
	}
	for _, s := range l.page {
		state, last := "live", segment.Later(segment.Pos(s.Last), segment.Pos(s.Unpublished))
		if s.Deleted {
			state = "deleted"
		} else if last.Less(segment.Pos(s.LiveFrom)) {
			state = "empty"
		}
		row := []string{printable.Name(s.Name), nextText(client.Position(s.LiveFrom)), last.String(), state}
		if l.long {
			row = slices.Insert(row, 1, detailCells(&s)...)
			l.lacksRows = l.lacksRows || s.hasRowsToUpload()
		}
		rows = append(rows, row)
	}
	for _, row := range rows {
		for i := range len(row) - 1 {
			l.widths[i] = max(l.widths[i], utf8.RuneCountInString(row[i]))
			row[i] = fmt.Sprintf("%-*s", l.widths[i], row[i])
		}
	}
	return table(l.out, rows)
}
