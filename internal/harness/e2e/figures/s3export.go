//go:build unix

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

const (
	exportedMB  = 200
	exportParts = 8
)

// exportStreams compares exports of some streams with cat, before and after compaction.
func exportStreams(streams int) func(context.Context, *deployment) error {
	return func(ctx context.Context, d *deployment) error {
		e := exportBench{deployment: d, prefix: "s", streams: streams, rows: d.scaled(exportedMB) * rowsPerMB}
		if err := e.fill(ctx); err != nil {
			return err
		}
		if err := e.compare(ctx, "slots"); err != nil {
			return err
		}
		if err := d.age(ctx); err != nil {
			return err
		}
		if err := e.compare(ctx, "compacted"); err != nil {
			return err
		}
		one, _, err := e.export(ctx, 1, "--no-catalog")
		if err != nil {
			return err
		}
		d.row("  memory with --no-catalog", one.peakMiB(), "MiB", atMost(256), one)
		return e.compareParts(ctx, one, "--no-catalog")
	}
}

type exportBench struct {
	*deployment
	prefix        string
	streams, rows int
}

func (e exportBench) fill(ctx context.Context) error {
	w, err := e.writer(ctx)
	if err != nil {
		return err
	}
	const format = "{\"key\":%q,\"text\":\"%s\"}\n"
	burst := max(1, min(25, e.rows/e.streams)) // consecutive rows of one stream, which keep the appends few
	input, i := make([]byte, 0, e.rows*smallRow), 0
	for line := range bytes.Lines(textLines(e.rows, smallRow-len(fmt.Sprintf(format, streamName(0), "")))) {
		input = fmt.Appendf(input, format, streamName(i/burst%e.streams), bytes.TrimSpace(line))
		i++
	}
	cmd := e.command(ctx, "append", "--server", w.url, "--key-field", "key")
	cmd.Stdin = bytes.NewReader(input)
	_, err = runWatched(cmd)
	return errors.Join(err, w.shutdown())
}

func (e exportBench) compare(ctx context.Context, stage string) error {
	args := []string{"cat", "--prefix", "s"}
	if e.streams == 1 {
		args = []string{"cat", streamName(0)}
	}
	var files int
	export := func() (c *cost, err error) {
		c, files, err = e.export(ctx, 1)
		return c, err
	}
	pair, err := medianPair(export, func() (*cost, error) { return e.read(ctx, e.rows, args...) })
	if err != nil {
		return err
	}
	one, cat := pair.ours, pair.baseline
	e.row(fmt.Sprintf("cat of %d streams, %s", e.streams, stage), float64(e.rows)/rowsPerMB/cat.wall, "MB/s", target{}, cat)
	e.row("export, compared with cat", pair.ratio(), "x", atLeast(0.5), one)
	e.row("  CPU, compared with cat", one.cpu/cat.cpu, "x", target{}, nil)
	e.row("  memory", one.peakMiB(), "MiB", atMost(256), nil)
	e.row("  files", float64(files), "files", atMost(4), nil)
	return e.compareParts(ctx, one)
}

func (e exportBench) compareParts(ctx context.Context, one *cost, flags ...string) error {
	all, _, err := e.export(ctx, exportParts, flags...)
	if err != nil {
		return err
	}
	work := fmt.Sprintf("  download of %d parts %s", exportParts, strings.Join(flags, " "))
	e.row(work, all.downloadedMB()/one.downloadedMB(), "x", atMost(1.3), all)
	return nil
}

// export runs all parts at once into a new directory, and verifies the number of rows that they report.
func (e exportBench) export(ctx context.Context, parts int, flags ...string) (_ *cost, files int, err error) {
	to := filepath.Join(e.dir, "export")
	defer func() { err = errors.Join(err, os.RemoveAll(to)) }()
	outputs, usage, errs := make([]bytes.Buffer, parts), make([]used, parts), make([]error, parts)
	c, err := e.measure(nil, func() error {
		var running sync.WaitGroup
		for i := range parts {
			args := []string{"export", "--json", "--prefix", e.prefix, "--to", to, "--part", fmt.Sprintf("%d/%d", i+1, parts)}
			cmd := e.command(ctx, append(args, flags...)...)
			cmd.Stdout = &outputs[i]
			running.Go(func() { usage[i], errs[i] = runWatched(cmd) })
		}
		running.Wait()
		return errors.Join(errs...)
	})
	if err != nil {
		return nil, 0, err
	}
	rows := 0
	for i := range parts {
		var report struct {
			Rows  int
			Files []json.RawMessage
		}
		if err := json.Unmarshal(outputs[i].Bytes(), &report); err != nil {
			return nil, 0, fmt.Errorf("read the output of export: %w", err)
		}
		rows, files = rows+report.Rows, files+len(report.Files)
		c.cpu, c.peak = c.cpu+usage[i].cpu, max(c.peak, usage[i].peak)
	}
	if rows != e.rows {
		return nil, 0, fmt.Errorf("%d parts exported %d rows, want %d", parts, rows, e.rows)
	}
	return c, files, nil
}
