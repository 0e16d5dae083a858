//go:build unix

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

func streamName(n int) string { return fmt.Sprintf("s%07d", n) }

// createStreams appends one row to each of n streams. The cost covers the client and the
// writer, from its start until it has published the rows.
func (d *deployment) createStreams(ctx context.Context, n int) (*cost, error) {
	w, err := d.writer(ctx)
	if err != nil {
		return nil, err
	}
	var input []byte
	for i := range n {
		input = fmt.Appendf(input, "{\"key\":%q}\n", streamName(i))
	}
	cmd := d.command(ctx, "append", "--server", w.url, "--key-field", "key")
	cmd.Stdin = bytes.NewReader(input)
	var sender used
	c, err := d.measure(w, func() (err error) {
		sender, err = runWatched(cmd)
		return errors.Join(err, w.client.Flush(ctx))
	})
	if err = errors.Join(err, w.shutdown()); err != nil {
		return nil, err
	}
	c.cpu = sender.cpu + (w.cmd.ProcessState.UserTime() + w.cmd.ProcessState.SystemTime()).Seconds()
	return c, nil
}

// manyStreams compares deployments with a tenth of the streams and with all of them.
func manyStreams(streams int) func(context.Context, *deployment) error {
	return func(ctx context.Context, d *deployment) error {
		var tenth *cost
		err := d.deploy(ctx, d.shards, func(ctx context.Context, small *deployment) (err error) {
			tenth, err = small.streamCosts(ctx, streams/10)
			return err
		})
		if err != nil {
			return err
		}
		all, err := d.streamCosts(ctx, streams)
		if err != nil {
			return err
		}
		d.row("fsck CPU for ten times the streams", all.cpu/tenth.cpu, "x", atMost(12), nil)
		slowest := 0.0
		for _, share := range []float64{0.05, 0.3} { // while it checks objects, and later
			seconds, err := d.interruptFsck(ctx, time.Duration(share*all.wall*float64(time.Second)))
			if err != nil {
				return err
			}
			slowest = max(slowest, seconds)
		}
		d.row("fsck exit after SIGTERM", slowest, "s", atMost(2), nil)
		return nil
	}
}

// streamCosts prints the costs at one number of streams and returns that of fsck.
func (d *deployment) streamCosts(ctx context.Context, streams int) (*cost, error) {
	n := d.scaled(streams)
	c, err := d.createStreams(ctx, n)
	if err != nil {
		return nil, err
	}
	d.row(fmt.Sprintf("append --key-field, %d streams", n), c.cpu, "CPU s", map[int]target{100_000: atMost(5)}[streams], c)
	if c, err = d.settle(ctx); err != nil {
		return nil, err
	}
	d.row("  settle memory", c.peakMiB(), "MiB", atMost(512), c)
	if c, err := d.read(ctx, 1+10, "streams", "--prefix", strings.TrimSuffix(streamName(50), "0")); d.check("streams", err) {
		d.row("  streams --prefix, 10 matches", c.cpu, "CPU s", target{}, c)
	}
	if c, err := d.run(d.command(ctx, "status")); d.check("status", err) {
		d.row("  status", c.cpu, "CPU s", target{}, c)
	}
	if c, err = d.run(d.command(ctx, "fsck")); err != nil {
		return nil, err
	}
	d.row("  fsck", c.cpu, "CPU s", target{}, c)
	return c, nil
}

// interruptFsck returns the seconds from a signal to the exit.
func (d *deployment) interruptFsck(ctx context.Context, after time.Duration) (seconds float64, err error) {
	_, err = d.measure(nil, func() error {
		p, err := child.Launch("fsck", filepath.Join(d.dir, "fsck.log"), d.command(ctx, "fsck"))
		if err != nil {
			return err
		}
		if child.Pause(ctx, after); p.Ended() {
			return fmt.Errorf("before the signal: %w", &child.EndedError{Process: p})
		}
		start := time.Now()
		_, err = p.Stop()
		seconds = time.Since(start).Seconds()
		return err
	})
	return seconds, err
}

// scanStatements uses PostgreSQL, whose log shows the statements of another process.
func scanStatements(ctx context.Context, d *deployment) (err error) {
	pg, err := pgserver.Open(ctx, pgserver.Options{Settings: map[string]string{"log_statement": "all", "log_parameter_max_length": "0"}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, pg.Close()) }()
	d.catalog = pg.DSN()
	n := max(d.scaled(10_000), 1000)
	if _, err := d.createStreams(ctx, n); err != nil {
		return err
	}
	line, err := d.command(ctx, "scan", "0", "--from", "50", "--to", "50", "--ndjson").Output()
	var row struct{ Stream string }
	if err = errors.Join(err, json.Unmarshal(line, &row)); err != nil {
		return fmt.Errorf("find the stream of row 50: %w", err)
	}
	if err := errors.Join(d.age(ctx), d.prepare(ctx, "rm", row.Stream), d.prepare(ctx, "auditor", "--once")); err != nil {
		return err
	}
	before, err := pg.Statements()
	if err != nil {
		return err
	}
	c, err := d.read(ctx, 99, "scan", "0", "--to", "100")
	if err != nil {
		return err
	}
	after, err := pg.Statements()
	if err != nil {
		return err
	}
	d.row(fmt.Sprintf("scan --to 100 among %d streams, one deleted", n), float64(after-before), "SQL", below(100), c)
	return nil
}

// keyFieldOnPostgres counts the CPU of client and writer. Unlike SQLite, the database runs elsewhere.
func keyFieldOnPostgres(ctx context.Context, d *deployment) (err error) {
	pg, err := pgserver.Open(ctx, pgserver.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, pg.Close()) }()
	d.catalog = pg.DSN()
	n := d.scaled(100_000)
	c, err := d.createStreams(ctx, n)
	if err == nil {
		d.row(fmt.Sprintf("append --key-field, %d streams, PostgreSQL", n), c.cpu, "CPU s", atMost(5), c)
	}
	return err
}
