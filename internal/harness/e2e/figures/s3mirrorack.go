//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/localtier/wal"
)

// probeRate is the pace of the floor and of empty requests, per second. A faster load does not
// raise it, because one connection cannot commit thousands of times per second.
const probeRate = 100

// paced is an open loop of calls. Each is timed from its start and not from when it was due,
// because a timer can be late by more than a commit takes.
type paced struct {
	due    []time.Duration
	call   func(i int) error
	millis []float64
}

// runPaced runs the loops at the same time.
func runPaced(ctx context.Context, loops ...*paced) error {
	g, ctx := errgroup.WithContext(ctx)
	start := time.Now()
	for _, l := range loops {
		l.millis = make([]float64, len(l.due))
		g.Go(func() error {
			for i := 0; i < len(l.due) && child.Pause(ctx, l.due[i]-time.Since(start)); i++ {
				g.Go(func() error {
					begun := time.Now()
					err := l.call(i)
					l.millis[i] = time.Since(begun).Seconds() * 1000
					return err
				})
			}
			return ctx.Err()
		})
	}
	return g.Wait()
}

// scattered moves each call to a random moment within its interval. A call is much faster just
// after another has woken the cores and the disk, so no loop may always follow another.
func scattered(calls, perSecond int) []time.Duration {
	due, interval := make([]time.Duration, calls), time.Second/time.Duration(perSecond)
	for i := range due {
		due[i] = time.Duration(i)*interval + rand.N(interval)
	}
	return due
}

// appends sends random rows to all shards in turn.
func (d *durable) appends(ctx context.Context, w *server, ack client.Ack, b batch, due []time.Duration) *paced {
	return &paced{due: due, call: func(i int) error {
		_, err := d.request(ctx, http.MethodPost, w.url+"/v1/streams/"+d.streams[i%d.shards]+"/rows?ack="+string(ack), b.body())
		return err
	}}
}

// batch is the shape of one append.
type batch struct{ rows, rowBytes int }

// body returns new lines each time, because repeated ones would compress to nothing.
func (b batch) body() []byte { return textLines(b.rows, b.rowBytes) }

// ackFloor returns a loop of one fdatasync followed by one bare commit. Like the log, it overwrites
// allocated blocks, so that the file system has no metadata to sync.
func (d *durable) ackFloor(ctx context.Context, body []byte, due []time.Duration) (_ *paced, release func() error, _ error) {
	dir, err := os.MkdirTemp(d.disks, "floor")
	if err != nil {
		return nil, nil, err
	}
	file, err := wal.OSFS(false).Create(filepath.Join(dir, "log"))
	if err != nil {
		return nil, nil, err
	}
	_, err = file.WriteAt(make([]byte, len(due)*len(body)), 0)
	if err = errors.Join(err, file.Sync()); err != nil {
		return nil, nil, errors.Join(err, file.Close())
	}
	probe, err := d.pg.OpenProbe(ctx)
	if err != nil {
		return nil, nil, errors.Join(err, file.Close())
	}
	var connection sync.Mutex
	return &paced{due: due, call: func(i int) error {
		_, err := file.WriteAt(body, int64(i*len(body)))
		if err = errors.Join(err, file.Sync()); err != nil {
			return err
		}
		connection.Lock()
		defer connection.Unlock()
		return probe.Commit(ctx, body)
	}}, func() error { return errors.Join(file.Close(), probe.Close(ctx)) }, nil
}

// ackRun holds the latencies of mirrored appends and of the probes between them, in milliseconds.
type ackRun struct {
	*cost
	acks, floor, empty []float64
	idleFloor          []float64 // just before the load, which can saturate the machine and so raise the floor
	fallbacks, refused float64
}

func (d *durable) mirroredLoad(ctx context.Context, w *server, b batch, rate, seconds int) (r ackRun, err error) {
	const fallbacks = "strandline_mirror_fallbacks_total"
	probes := d.scaled(seconds * probeRate)
	floor, release, err := d.ackFloor(ctx, b.body(), scattered(probes, probeRate))
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, release()) }()
	idle := &paced{due: floor.due[:min(probes, probeRate)], call: floor.call}
	if err := runPaced(ctx, idle); err != nil {
		return r, err
	}
	empty := &paced{due: scattered(probes, probeRate), call: func(int) error {
		_, err := d.request(ctx, http.MethodGet, w.url+"/healthz", nil)
		return err
	}}
	acks := d.appends(ctx, w, client.AckMirrored, b, scattered(d.scaled(seconds*rate), rate))
	send, refused := acks.call, new(atomic.Int64)
	acks.call = func(i int) error {
		if err := send(i); err != nil {
			refused.Add(1)
		}
		return nil
	}
	before, beforeErr := d.metric(ctx, w, fallbacks)
	c, err := d.measure(w, func() error { return runPaced(ctx, acks, floor, empty) })
	after, afterErr := d.metric(ctx, w, fallbacks)
	c.steady = true
	return ackRun{c, acks.millis, floor.millis, empty.millis, idle.millis, after - before, float64(refused.Load())}, cmp.Or(beforeErr, err, afterErr)
}

func (d *durable) medianRows(work string, r ackRun, floors float64) {
	// An overloaded machine must not meet the target by slowing the floor.
	floor := min(median(r.floor), 2*median(r.idleFloor))
	d.row(work+", p50", median(r.acks), "ms", target{}, r.cost)
	d.row("  floor: one fsync and one commit, p50", median(r.floor), "ms", target{}, nil)
	d.row("  the floor without the load, p50", median(r.idleFloor), "ms", target{}, nil)
	d.row("  empty HTTP request, p50", median(r.empty), "ms", target{}, nil)
	d.row("  p50 compared with the floor", median(r.acks)/floor, "x", atMost(floors), nil)
	d.row("  the same without the empty request", (median(r.acks)-median(r.empty))/floor, "x", target{}, nil)
	d.row("  fallbacks", r.fallbacks, "appends", atMost(0), nil)
	d.row("  refused", r.refused, "appends", atMost(0), nil)
}

func mirroredAcks(ctx context.Context, d *durable) error {
	w, err := d.mirroredWriter(ctx)
	if err != nil {
		return err
	}
	r, err := d.mirroredLoad(ctx, w, batch{1, smallRow}, probeRate, 20)
	if err != nil {
		return err
	}
	shared, err := d.sharedLoad(ctx, w, schedule(d.scaled(1000), probeRate))
	if err != nil {
		return err
	}
	if shared.refused > 0 {
		return fmt.Errorf("%d appends with ack=shared were refused", shared.refused)
	}
	d.medianRows(fmt.Sprintf("ack=mirrored, 100/s over %d shards", d.shards), r, 1.5)
	d.row("  p99", p99(r.acks), "ms", target{}, nil)
	d.row("  empty HTTP request, p99", p99(r.empty), "ms", target{}, nil)
	d.row("  p99 compared with the floor's", p99(r.acks)/p99(r.floor), "x", atMost(3), nil)
	d.row("  p99 compared with that of ack=shared", p99(r.acks)/1000/p99(shared.latencies), "x", atMost(0.1), nil)
	return nil
}

func mirroredBulk(ctx context.Context, d *durable) error {
	w, err := d.mirroredWriter(ctx)
	if err != nil {
		return err
	}
	for _, l := range []struct{ rate, rows int }{{5000, 10}, {2000, 1}, {5000, 1}} {
		r, err := d.mirroredLoad(ctx, w, batch{l.rows, 1 << 10}, l.rate/l.rows, 15)
		if err = errors.Join(err, w.client.Flush(ctx)); err != nil {
			return err
		}
		d.medianRows(fmt.Sprintf("%d rows/s of 1 KiB, %d per append", l.rate, l.rows), r, 3)
	}
	return nil
}
