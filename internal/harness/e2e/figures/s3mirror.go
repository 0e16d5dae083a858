//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/mirror"
)

const (
	mirrorDatabase = "tier"
	warmUp         = "warm-up" // the payload of rows that are not measured
	tmpfsMagic     = 0x01021994
)

// durable is a deployment whose writers and PostgreSQL catalog sync to a real disk.
type durable struct {
	*deployment
	pg      *pgserver.Server
	streams []string // one per shard
}

// onDisk puts the catalog and the writers in the temporary directory, whatever -dir is, so that
// the bucket can be on another device, as S3 is.
func onDisk(settings map[string]string, work func(context.Context, *durable) error) func(context.Context, *deployment) error {
	return func(ctx context.Context, d *deployment) (err error) {
		if d.disks, err = tempDirOnDisk(); err != nil {
			return err
		}
		pg, err := pgserver.Open(ctx, pgserver.Options{Settings: settings})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, pg.Close()) }()
		d.catalog = pgserver.DSN(mirrorDatabase, pg)
		if err := pg.Recreate(ctx, mirrorDatabase); err != nil {
			return err
		}
		return work(ctx, &durable{deployment: d, pg: pg, streams: d.streamPerShard()})
	}
}

func tempDirOnDisk() (string, error) {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(os.TempDir(), &fs); err != nil {
		return "", err
	}
	if fs.Type == tmpfsMagic {
		return "", fmt.Errorf("%s is in memory, where fsync is free; set TMPDIR to a directory on a disk", os.TempDir())
	}
	return os.MkdirTemp("", "strandline-bench-disks-*")
}

// mirroredWriter enables the mirror and starts a writer that has its key and all gates open.
func (d *durable) mirroredWriter(ctx context.Context, flags ...string) (*server, error) {
	if err := errors.Join(d.create(ctx), d.prepare(ctx, "mirror", "enable", "--yes")); err != nil {
		return nil, err
	}
	w, err := d.writer(ctx, flags...)
	if err != nil {
		return nil, err
	}
	return w, errors.Join(d.touchShards(ctx, w, client.AckShared), d.touchShards(ctx, w, client.AckMirrored), w.client.Flush(ctx))
}

func (d *durable) touchShards(ctx context.Context, w *server, ack client.Ack) error {
	var g errgroup.Group
	for i := range d.streams {
		g.Go(func() error {
			_, err := w.client.Append(ctx, d.streams[i], oneRow(warmUp), client.AppendOptions{Ack: ack})
			return err
		})
	}
	return g.Wait()
}

// metric sums the series of a server's metric that have all the given labels.
func (d *deployment) metric(ctx context.Context, s *server, name string, labels ...string) (sum float64, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url+"/metrics", nil)
	if err != nil {
		return 0, err
	}
	resp, err := d.http.Do(req)
	if err != nil {
		return 0, err
	}
	text, err := io.ReadAll(resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err != nil {
		return 0, err
	}
	err = fmt.Errorf("/metrics has no %s", name)
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, name+"{") && !slices.ContainsFunc(labels, func(l string) bool { return !strings.Contains(line, l) }) {
			var value float64
			if value, err = strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64); err != nil {
				return 0, err
			}
			sum += value
		}
	}
	return sum, err
}

// bill is what one deployment asked of the bucket.
type bill struct {
	load, idle *cost
	keys       atomic.Int64
}

func (b *bill) idleRequests() float64 { return float64(b.idle.Reads + b.idle.Writes + b.idle.Lists) }

// mirrorBill compares a deployment that mirrors with one that never enabled the mirror.
func mirrorBill(ctx context.Context, d *deployment) error {
	var local, mirrored bill
	var g errgroup.Group
	g.Go(func() error { return d.deploy(ctx, d.shards, onDisk(nil, local.run(client.AckLocal))) })
	g.Go(func() error { return onDisk(nil, mirrored.run(client.AckMirrored))(ctx, d) })
	if err := g.Wait(); err != nil {
		return err
	}
	d.row(fmt.Sprintf("ack=local, 100/s over %d shards", d.shards), float64(local.load.Writes), "PUT", target{}, local.load)
	d.row("ack=mirrored, the same load", float64(mirrored.load.Writes), "PUT", atMost(float64(local.load.Writes)+float64(mirrored.keys.Load())), mirrored.load)
	d.row("  of which keys", float64(mirrored.keys.Load()), "PUT", atMost(1), nil)
	d.row("idle writer, reader and auditor, mirror off", local.idleRequests(), "requests", target{}, local.idle)
	d.row("the same with the mirror on", mirrored.idleRequests(), "requests", atMost(local.idleRequests()), mirrored.idle)
	return nil
}

func (b *bill) run(ack client.Ack) func(context.Context, *durable) error {
	return func(ctx context.Context, d *durable) error {
		err := d.create(ctx)
		if err == nil && ack == client.AckMirrored {
			err = d.prepare(ctx, "mirror", "enable", "--yes")
		}
		if err != nil {
			return err
		}
		d.proxy.Add(&faultproxy.Rule{ // only counts
			Method: http.MethodPut,
			Key:    func(key string) bool { return strings.HasPrefix(key, mirror.KeyPrefix) },
			When:   func(int) bool { b.keys.Add(1); return false },
		})
		w, err := d.writer(ctx)
		if err != nil {
			return err
		}
		if err := d.touchShards(ctx, w, client.AckShared); err != nil {
			return err
		}
		appends := d.appends(ctx, w, ack, batch{1, smallRow}, schedule(d.scaled(2500), 100))
		b.load, err = d.measure(w, func() error { return errors.Join(runPaced(ctx, appends), w.client.Flush(ctx)) })
		if err != nil {
			return err
		}
		for _, role := range []string{"reader", "auditor"} {
			if _, err := d.serve(ctx, role); err != nil {
				return err
			}
		}
		child.Pause(ctx, 5*time.Second) // their start is not idle time
		b.idle, err = d.measure(nil, func() error {
			child.Pause(ctx, time.Duration(d.scaled(30))*time.Second)
			return ctx.Err()
		})
		b.load.steady, b.idle.steady = true, true
		return err
	}
}

// mirrorTable needs autovacuum_naptime=1s, so that a minute has as many vacuum rounds as an hour
// has by default.
func mirrorTable(ctx context.Context, d *durable) error {
	w, err := d.mirroredWriter(ctx, "--segment-age", "1s")
	if err != nil {
		return err
	}
	b, due := batch{10, 1 << 10}, schedule(d.scaled(3000), 100)
	perHalf := len(due) * b.rows * b.rowBytes
	var sizes [2]int64
	c, err := d.measure(w, func() (err error) {
		for half := 0; half < len(sizes) && err == nil; half++ {
			if err = runPaced(ctx, d.appends(ctx, w, client.AckMirrored, b, due)); err == nil {
				sizes[half], err = d.pg.TableBytes(ctx, mirrorDatabase, "mirror")
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	c.steady = true
	d.row(fmt.Sprintf("mirror table after %d MB of rows", 2*perHalf/1e6), float64(sizes[1])/1e6, "MB", target{}, c)
	d.row("  growth in the second half, per byte appended", float64(sizes[1]-sizes[0])/float64(perHalf), "x", atMost(0.1), nil)
	return nil
}
