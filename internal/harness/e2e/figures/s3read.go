//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/segment"
)

const rowsPerMB = 1_000_000 / smallRow

// history is one settled stream whose slots are deleted.
type history struct {
	*deployment
	rows     int
	since    string // selects the last megabyte
	storedMB float64
}

func settledHistory(ctx context.Context, d *deployment) error {
	h := &history{deployment: d, rows: d.scaled(500) * rowsPerMB}
	if err := h.fill(ctx); err != nil {
		return err
	}
	if err := h.fullCat(ctx); err != nil {
		return err
	}
	if c, err := d.read(ctx, h.rows, "scan", "0"); d.check("scan", err) {
		d.row("scan of the shard", c.downloadedMB()/h.storedMB, "x stored", atMost(1.1), c)
	}
	d.check("partial reads", h.partialReads(ctx))
	return h.pulls(ctx)
}

// fullCat alternates cat with a bare download, and prints the round with the median ratio.
func (h *history) fullCat(ctx context.Context) (err error) {
	type round struct{ bare, cat *cost }
	ratio := func(r round) float64 { return r.bare.wall / r.cat.wall }
	rounds, floors := make([]round, 5), make([]float64, 5)
	for i := range rounds {
		if rounds[i].bare, err = h.bareDownload(ctx); err != nil {
			return err
		}
		floor, err := h.floorDownload(ctx, io.Discard)
		if err != nil {
			return err
		}
		floors[i] = rounds[i].bare.wall / floor.wall
		// The bare client discards its bytes, so the timed cat does too. scan verifies the row count.
		if rounds[i].cat, err = h.run(h.command(ctx, "cat", "big")); err != nil {
			return err
		}
	}
	slices.SortFunc(rounds, func(a, b round) int { return cmp.Compare(ratio(a), ratio(b)) })
	r := rounds[len(rounds)/2]
	h.storedMB = r.bare.downloadedMB()
	h.row("bare download, 8 connections", h.storedMB/r.bare.wall, "MB/s", target{}, r.bare)
	h.row("full cat, compared with the bare download", ratio(r), "x", atLeast(0.7), r.cat)
	h.row("  floor: only download, verify and decompress", median(floors), "x", target{}, nil)
	h.row("  memory", r.cat.peakMiB(), "MiB", below(256), nil)
	h.row("  CPU", r.cat.cpu, "s", target{}, nil)
	return nil
}

func (h *history) fill(ctx context.Context) error {
	w, err := h.writer(ctx)
	if err != nil {
		return err
	}
	for range h.rows / rowsPerMB {
		h.since = time.Now().UTC().Format(time.RFC3339Nano)
		if _, err := h.request(ctx, http.MethodPost, w.url+"/v1/streams/big/rows", textRows(rowsPerMB)); err != nil {
			return err
		}
	}
	if err := errors.Join(w.client.Flush(ctx), w.shutdown()); err != nil {
		return err
	}
	return h.age(ctx)
}

func (h *history) partialReads(ctx context.Context) error {
	middle := fmt.Sprint(h.rows / 2)
	for _, read := range []struct {
		work, query string
		flags       []string
		rows        int
		target      target
	}{
		{"one row by position", "limit=1&from=" + middle, []string{"--from", middle, "--to", middle}, 1, atMost(2)},
		{"the last 1 MB by --since", "since=" + h.since, []string{"--since", h.since}, rowsPerMB, atMost(4)},
	} {
		if c, err := h.read(ctx, read.rows, append([]string{"cat", "big"}, read.flags...)...); h.check(read.work, err) {
			h.row(read.work, c.downloadedMB(), "MB", read.target, c)
		}
		r, err := h.serve(ctx, "reader") // a new one, with nothing cached
		if err != nil {
			return err
		}
		c, err := h.measure(r, func() error {
			got, err := h.request(ctx, http.MethodGet, r.url+"/v1/streams/big/rows?"+read.query, nil)
			if err == nil && got != read.rows {
				err = fmt.Errorf("got %d rows, want %d", got, read.rows)
			}
			child.Pause(ctx, readAheadWait)
			return err
		})
		if h.check("  over HTTP", errors.Join(err, r.Kill())) {
			h.row("  over HTTP", c.downloadedMB(), "MB", read.target, c)
		}
	}
	return nil
}

// readAheadWait lets downloads that outlive a response be counted with it.
const readAheadWait = 200 * time.Millisecond

// pulls pages a consumer through the history on a writer that has none of it on disk.
func (h *history) pulls(ctx context.Context) error {
	w, err := h.writer(ctx)
	if err != nil {
		return err
	}
	chain, pulled := segment.Chain{Epoch: 1}, 0
	page := func(limit int) error {
		var last client.Row
		for row, err := range w.client.Pull(ctx, chain, "bench", limit) {
			if err != nil {
				return err
			}
			last = row
			pulled++
		}
		if int(last.Seq) != pulled {
			return fmt.Errorf("a page ends at row %d after %d rows", last.Seq, pulled)
		}
		_, err := w.client.Ack(ctx, chain, "bench", last.Position())
		return err
	}
	first, err := h.measure(w, func() error {
		defer child.Pause(ctx, readAheadWait)
		return page(100)
	})
	if err != nil {
		return err
	}
	h.row("pull of 100 rows", first.downloadedMB(), "MB", atMost(2), first)
	// Every acknowledgement is a durable write, so 25,000 small pages can take minutes.
	small, deadline := 0, time.Now().Add(time.Duration(h.scaled(20))*time.Second)
	rest, err := h.measure(w, func() (err error) {
		for err == nil && pulled < h.rows && time.Now().Before(deadline) {
			err = page(100)
		}
		for small = pulled; err == nil && pulled < h.rows; {
			err = page(10_000)
		}
		return err
	})
	if err != nil {
		return err
	}
	h.row("paging through all rows", (first.downloadedMB()+rest.downloadedMB())/h.storedMB, "x stored", atMost(1.2), rest)
	h.row("  share in pages of 100; the rest of 10,000", 100*float64(small)/float64(h.rows), "%", target{}, nil)
	return nil
}

func smallSlots(ctx context.Context, d *deployment) error {
	w, err := d.writer(ctx)
	if err != nil {
		return err
	}
	scanned, settled := d.scaled(400), d.scaled(2000)
	if err := w.oneRowSlots(ctx, scanned); err != nil {
		return err
	}
	cat, catErr := d.read(ctx, scanned, "cat", "small")
	if scan, err := d.read(ctx, scanned, "scan", "0"); d.check("cat and scan", errors.Join(catErr, err)) {
		d.row(fmt.Sprintf("cat over %d small slots", scanned), cat.wall, "s", target{}, cat)
		d.row("scan over the same slots", scan.wall/cat.wall, "x cat", atMost(1.3), scan)
	}
	if err := errors.Join(w.oneRowSlots(ctx, settled-scanned), w.shutdown()); err != nil {
		return err
	}
	if c, err := d.run(d.command(ctx, "status")); d.check("status", err) {
		d.row(fmt.Sprintf("status with %d slots", settled), float64(c.Lists), "LIST", target{}, c)
	}
	// An auditor checks the bucket when it starts. This run finds no slot old enough to settle.
	idle, err := d.run(d.command(ctx, "auditor", "--once"))
	if err != nil {
		return err
	}
	c, err := d.settle(ctx)
	if err != nil {
		return err
	}
	if c.Reads < settled {
		return fmt.Errorf("the auditor made %d GETs for %d slots", c.Reads, settled)
	}
	d.row(fmt.Sprintf("settle of %d small slots, with startup", settled), float64(settled)/c.wall, "slots/s", atLeast(500), c)
	d.row("  CPU", c.cpu, "s", target{}, nil)
	d.row("  an auditor run with nothing to settle", idle.wall, "s", target{}, idle)
	return nil
}
