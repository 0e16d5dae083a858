//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/segment"
)

const (
	rowsPerMegabyte = 100
	// With this many streams on a shard, four compactions fill each stream's object to its default size.
	backedUpStreams = 4
	compactionMB    = 250
)

// appendMegabyte appends incompressible rows to the streams in turn.
func (s *server) appendMegabyte(ctx context.Context, turn int) error {
	var rows []segment.Row
	for payload := range slices.Chunk(randomBytes(1e6), 1e6/rowsPerMegabyte) {
		rows = append(rows, segment.Row{Payload: payload})
	}
	_, err := s.client.Append(ctx, streamName(turn%backedUpStreams), rows, client.AppendOptions{})
	return err
}

func (s *server) appendMegabytes(ctx context.Context, n int) error {
	for turn := range n {
		if err := s.appendMegabyte(ctx, turn); err != nil {
			return err
		}
	}
	return s.client.Flush(ctx)
}

// backupBytes takes a snapshot after each compaction. Like any backup whose interval is shorter
// than the read grace, it copies every object that the source writes.
func backupBytes(ctx context.Context, v *vault) error {
	w, err := v.source.writer(ctx)
	if err != nil {
		return err
	}
	var newest savedSnapshot
	megabytes := v.scaled(compactionMB)
	for range backedUpStreams {
		if err := w.appendMegabytes(ctx, megabytes); err != nil {
			return err
		}
		if _, err := v.source.settle(ctx); err != nil {
			return err
		}
		newest, _, err = v.backUp(ctx)
		if err != nil {
			return err
		}
	}
	c, ingested := &cost{Traffic: v.proxy.Traffic()}, float64(backedUpStreams*megabytes)*1e6
	v.row(fmt.Sprintf("backup of %.0f MB ingested, uploaded", ingested/1e6), float64(c.UploadedBytes)/ingested, "x", target{}, c)
	v.row("  downloaded", float64(c.DownloadedBytes)/ingested, "x", target{}, nil)
	v.row("  stored until a prune", float64(newest.Bytes)/ingested, "x", target{}, nil)
	return nil
}

// backupAge runs for longer than its target, so that a backup that stalls misses it.
func backupAge(ctx context.Context, v *vault) error {
	const megabytesPerSecond, seconds = 10, 200
	w, err := v.source.writer(ctx)
	if err != nil {
		return err
	}
	if _, err := v.source.serve(ctx, "auditor"); err != nil {
		return err
	}
	appends := &paced{
		due:  schedule(v.scaled(seconds*megabytesPerSecond), megabytesPerSecond),
		call: func(turn int) error { return w.appendMegabyte(ctx, turn) },
	}
	every := time.Duration(v.scaled(60)) * time.Second
	v.source.proxy.SetProfile(v.profile)
	start := time.Now()
	saved, c, err := v.backUpDuring(ctx, every, func() error { return runPaced(ctx, appends) })
	if err != nil {
		return err
	}
	v.row(fmt.Sprintf("greatest age of the snapshot, --every %v", every), greatestAge(saved, start, time.Now()).Seconds(), "s", below(180), c)
	v.row("  load", float64(len(appends.due))/c.wall, "MB/s", atLeast(0.95*megabytesPerSecond), nil)
	v.row("  memory", c.peakMiB(), "MiB", atMost(backupMiB), nil)
	v.row("  CPU", c.cpu/c.wall, "cores", target{}, nil)
	return nil
}

// greatestAge counts from when a snapshot began until the next one finished.
func greatestAge(saved []savedSnapshot, start, end time.Time) (age time.Duration) {
	newest := start
	for _, s := range saved {
		age = max(age, s.Finished.Sub(newest))
		newest = s.Began
	}
	return max(age, end.Sub(newest))
}

// backupLatency alternates periods with and without a backup. Each lasts one segment age, and so
// has the same uploads. The noise is the spread of the periods without a backup.
func backupLatency(ctx context.Context, d *durable) error {
	const pairs, seconds, rate = 5, 10, 100
	w, err := d.mirroredWriter(ctx)
	if err != nil {
		return err
	}
	d.proxy.SetProfile(d.profile)
	period := func(p99s *[]float64) error {
		appends := d.appends(ctx, w, client.AckMirrored, batch{10, 1000}, scattered(seconds*rate, rate))
		err := runPaced(ctx, appends)
		*p99s = append(*p99s, p99(appends.millis))
		return err
	}
	var without, with []float64
	var copied int64
	alternate := withVault(func(ctx context.Context, v *vault) error {
		for range max(d.scaled(pairs), 2) {
			if err := period(&without); err != nil {
				return err
			}
			saved, _, err := v.backUpDuring(ctx, time.Second, func() error { return period(&with) })
			if err != nil {
				return err
			}
			for _, s := range saved {
				copied += s.CopiedBytes
			}
		}
		return nil
	})
	if err := errors.Join(alternate(ctx, d.deployment), w.shutdown()); err != nil {
		return err
	}
	noise := slices.Max(without) - slices.Min(without)
	d.row("ack=mirrored at 1 MB/s, p99", median(without), "ms", target{}, nil)
	d.row("  noise", noise, "ms", target{}, nil)
	d.row("  during a backup with --every 1s", median(with), "ms", target{}, nil)
	d.row("  increase compared with the noise", (median(with)-median(without))/noise, "x", atMost(1), nil)
	d.row("  copied", float64(copied)/1e6, "MB", target{}, nil)
	return nil
}
