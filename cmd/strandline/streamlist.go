package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/segment"
)

func (a *app) listStreams(ctx context.Context, t *tier, prefix string) error {
	list := streamList{out: a.out, json: a.json}
	err := httpapi.EachStream(ctx, t.catalog, prefix, "", func(s *catalog.Stream) (bool, error) {
		return true, list.add(lineOfStream(s))
	})
	if err != nil {
		return err
	}
	return list.finish()
}

func (a *app) listStreamsFrom(ctx context.Context, from *clientFlags, prefix string) error {
	c, err := a.newClient(from.server, &from.caller)
	if err != nil {
		return err
	}
	list := streamList{out: a.out, json: a.json}
	for s, err := range c.Streams(ctx, prefix) {
		if err != nil {
			return asked(err)
		}
		err = list.add(streamLine{
			Name: s.Name, LiveFrom: positionOut(s.LiveFrom), Last: positionOut(s.Last), Deleted: s.Deleted,
			Created: s.Created.UTC().Format(createdForm),
		})
		if err != nil {
			return err
		}
	}
	return list.finish()
}

// pageOfStreams is how many streams are held in memory and printed at once.
const pageOfStreams = 1000

// streamList prints a table or a JSON array page by page. The array is closed only by finish,
// so a listing that failed halfway is not valid JSON.
type streamList struct {
	out     io.Writer
	json    bool
	page    []streamLine
	started bool
	widths  [3]int // of all columns but the last; they only grow, so that pages line up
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
	if err := l.flush(); err != nil || !l.json {
		return err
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
	l.started = true
	_, err = l.out.Write(array[:len(array)-len("\n]")])
	return err
}

func (l *streamList) printRows() error {
	var rows [][]string
	if !l.started {
		rows, l.started = append(rows, []string{"STREAM", "LIVE FROM", "LAST", "STATE"}), true
	}
	for _, s := range l.page {
		state := "live"
		if s.Deleted {
			state = "deleted"
		}
		rows = append(rows, []string{s.Name, segment.Pos(s.LiveFrom).String(), segment.Pos(s.Last).String(), state})
	}
	for _, row := range rows {
		for i := range l.widths {
			l.widths[i] = max(l.widths[i], utf8.RuneCountInString(row[i]))
			row[i] = fmt.Sprintf("%-*s", l.widths[i], row[i])
		}
	}
	return table(l.out, rows)
}
