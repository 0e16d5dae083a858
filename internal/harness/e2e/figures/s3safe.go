//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/segment"
)

// These scenarios measure what the acknowledgements that survive a disk cost, without tuning flags.

// safeBulkRows take about 250 MB, which is about twice what a client keeps unacknowledged.
const safeBulkRows = 1_000_000

// safeBulk compares append at each level with ack=local until uploaded, each on a new deployment.
func safeBulk(streams int, generate func(*filesBench) error) func(context.Context, *deployment) error {
	return func(ctx context.Context, d *deployment) error {
		input := &filesBench{deployment: d, streams: streams, rows: d.scaled(safeBulkRows), input: filepath.Join(d.dir, "events")}
		if err := generate(input); err != nil {
			return err
		}
		var local *cost
		for _, ack := range []client.Ack{client.AckLocal, client.AckMirrored, client.AckShared} {
			var c *cost
			err := d.deploy(ctx, d.shards, onDisk(nil, func(ctx context.Context, d *durable) (err error) {
				c, err = d.bulkAppend(ctx, *input, ack)
				return err
			}))
			if err != nil {
				return fmt.Errorf("ack=%s: %w", ack, err)
			}
			input.rate(fmt.Sprintf("%d streams, ack=%s, until uploaded", streams, ack), c)
			if ack == client.AckLocal {
				local = c
				continue
			}
			d.row("  rate, compared with ack=local", local.wall/c.wall, "x", atLeast(0.7), nil)
			d.row("  memory", c.peakMiB(), "MiB", atMost(filesMiB), nil)
		}
		return nil
	}
}

// generateBase64 writes lines that hardly compress, so that the bucket's connections limit the rate.
func (f *filesBench) generateBase64() error {
	lines := textLines(f.rows, 256)
	f.inputMB = float64(len(lines)) / 1e6
	return os.WriteFile(f.input, lines, 0o600)
}

// bulkAppend measures the append command on a deployment that mirrors, and verifies the number of rows.
func (d *durable) bulkAppend(ctx context.Context, f filesBench, ack client.Ack) (*cost, error) {
	f.deployment = d.deployment
	if err := d.enableMirror(ctx, ack); err != nil {
		return nil, err
	}
	c, err := f.write(ctx, "--ack", string(ack))
	if err != nil {
		return nil, err
	}
	cat, out := d.command(ctx, "cat", "--prefix=s"), &outputCount{}
	cat.Stdout = out
	if _, err := runWatched(cat); err != nil {
		return nil, err
	}
	if out.lines != f.rows {
		return nil, fmt.Errorf("the bucket has %d rows, want %d", out.lines, f.rows)
	}
	return c, nil
}

// enableMirror creates the deployment, with a minimum that allows ack.
func (d *durable) enableMirror(ctx context.Context, ack client.Ack) error {
	least := client.AckMirrored
	if ack == client.AckLocal {
		least = ack
	}
	return errors.Join(d.create(ctx), d.prepare(ctx, "mirror", "enable", "--yes"), d.prepare(ctx, "min-ack", string(least), "--yes"))
}

// sequentialCaller waits for each acknowledgement before it appends the next row.
func sequentialCaller(ctx context.Context, d *deployment) error {
	w, err := d.writer(ctx)
	if err != nil {
		return err
	}
	var seconds []float64
	c, err := d.measure(w, func() error {
		for range 10 + d.scaled(50) {
			began := time.Now()
			if _, err := d.request(ctx, http.MethodPost, w.url+"/v1/streams/s/rows?ack=shared", textRows(1)); err != nil {
				return err
			}
			seconds = append(seconds, time.Since(began).Seconds())
		}
		return nil
	})
	if err != nil {
		return err
	}
	put, err := d.barePut(ctx)
	if err != nil {
		return err
	}
	c.steady = true
	d.row("one sequential caller, ack=shared, p50", median(seconds)/put, "x PUT", atMost(1.3), c)
	d.row("  upload rate", c.putRate(), "PUT/s", atMost(32), nil)
	paced, err := d.sharedLoad(ctx, w, schedule(d.scaled(400)+100, 100))
	if err != nil {
		return err
	}
	d.row("then 100/s on that shard", paced.putRate(), "PUT/s", atMost(4.5), paced.cost)
	return nil
}

// consumerAcks counts the uploads of a shard consumer that acknowledges each row, live and from a backlog.
func consumerAcks(ctx context.Context, d *durable) error {
	const rows, name = 40, "worker"
	if err := d.enableMirror(ctx, client.AckMirrored); err != nil {
		return err
	}
	w, err := d.mirroredWriter(ctx)
	if err != nil {
		return err
	}
	consumer := w.url + "/v1/shards/0/consumers/" + name
	if _, err := d.request(ctx, http.MethodPut, consumer, nil); err != nil {
		return err
	}
	appendRows := func(n int) (client.Appended, error) {
		return w.client.Append(ctx, d.streams[0], make([]segment.Row, n), client.AppendOptions{})
	}
	ack := func(a client.Appended, seq segment.Seq) error {
		_, err := d.request(ctx, http.MethodPost, consumer+"/ack", fmt.Appendf(nil, `{"token":%q}`, segment.Token{Epoch: a.Epoch, Term: a.Term, Seq: seq}))
		return err
	}
	live, err := d.measure(w, func() error {
		for range rows {
			a, err := appendRows(1)
			if err != nil {
				return err
			}
			if err := ack(a, a.Last); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	d.row(fmt.Sprintf("%d acknowledgements of live rows", rows), float64(live.Writes), "PUT", atMost(2), live)
	backlog, err := appendRows(rows)
	if err = errors.Join(err, w.client.Flush(ctx)); err != nil {
		return err
	}
	late, err := d.measure(w, func() (err error) {
		for seq := backlog.First; seq <= backlog.Last && err == nil; seq++ {
			err = ack(backlog, seq)
		}
		return err
	})
	if err != nil {
		return err
	}
	d.row(fmt.Sprintf("%d acknowledgements of uploaded rows", rows), float64(late.Writes), "PUT", atMost(2), late)
	return nil
}
