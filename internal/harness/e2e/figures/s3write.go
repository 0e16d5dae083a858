//go:build unix

package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/segment"
)

// schedule spreads n appends at a rate per second. Each is offset within its interval, so
// that the load does not lock onto the phase of a flush timer.
func schedule(n int, rate float64) []time.Duration {
	due := make([]time.Duration, n)
	for i := range due {
		_, offset := math.Modf(float64(i) * math.Phi)
		due[i] = time.Duration((float64(i) + offset) / rate * float64(time.Second))
	}
	return due
}

// load is the outcome of an open loop of one-row appends with ack=shared.
type load struct {
	*cost
	latencies []float64 // seconds from when each append was due; +Inf if it was refused
	refused   int
}

func p99(list []float64) float64 { return slices.Sorted(slices.Values(list))[len(list)*99/100] }

func (d *deployment) streamPerShard() []string {
	streams := make([]string, d.shards)
	for n := 0; slices.Contains(streams, ""); n++ {
		name := fmt.Sprint("s", n)
		streams[segment.ShardOf(name, uint32(d.shards))] = name
	}
	return streams
}

// sharedLoad appends to all shards in turn.
func (d *deployment) sharedLoad(ctx context.Context, w *server, due []time.Duration) (l load, err error) {
	streams := d.streamPerShard()
	if err := w.client.Flush(ctx); err != nil { // the first slot of each term is not part of the load
		return l, err
	}
	l.latencies = make([]float64, len(due))
	var refused atomic.Int64
	l.cost, err = d.measure(w, func() error {
		var appends sync.WaitGroup
		start := time.Now()
		for i := 0; i < len(due) && child.Pause(ctx, due[i]-time.Since(start)); i++ {
			appends.Go(func() {
				_, err := d.request(ctx, http.MethodPost, w.url+"/v1/streams/"+streams[i%d.shards]+"/rows?ack=shared", textRows(1))
				if l.latencies[i] = (time.Since(start) - due[i]).Seconds(); err != nil {
					l.latencies[i] = math.Inf(1)
					refused.Add(1)
				}
			})
		}
		appends.Wait()
		return ctx.Err()
	})
	l.refused, l.steady = int(refused.Load()), true
	return l, err
}

// textRows returns n lines of smallRow bytes that compress to about three quarters.
func textRows(n int) []byte { return textLines(n, smallRow) }

// textLines needs a multiple of four as lineBytes.
func textLines(n, lineBytes int) []byte {
	b := base64.StdEncoding.AppendEncode(nil, randomBytes(n*lineBytes*3/4))
	for i := lineBytes - 1; i < len(b); i += lineBytes {
		b[i] = '\n'
	}
	return b
}

// loadNewWriter runs a load on a writer of its own.
func (d *deployment) loadNewWriter(ctx context.Context, due []time.Duration, flags ...string) (load, error) {
	w, err := d.writer(ctx, flags...)
	if err != nil {
		return load{}, err
	}
	l, err := d.sharedLoad(ctx, w, due)
	return l, errors.Join(err, w.shutdown())
}

func idleAck(ctx context.Context, d *deployment) error {
	due := make([]time.Duration, 3+d.scaled(12))
	for i := range due {
		due[i] = time.Duration(i+1) * 2 * sharedWindow
	}
	l, err := d.loadNewWriter(ctx, due)
	if err != nil {
		return err
	}
	put, err := d.barePut(ctx)
	if err != nil {
		return err
	}
	d.row("ack=shared on an idle shard, p50", median(l.latencies)/put, "x PUT", atMost(1.5), l.cost)
	return nil
}

func sharedAcks(p99Seconds float64) func(context.Context, *deployment) error {
	return func(ctx context.Context, d *deployment) error {
		l, err := d.loadNewWriter(ctx, schedule(d.scaled(1500), 100))
		if err != nil {
			return err
		}
		d.row(fmt.Sprintf("ack=shared, 100/s over %d shards, p99", d.shards), p99(l.latencies), "s", atMost(p99Seconds), l.cost)
		d.row("  p50", median(l.latencies), "s", target{}, nil)
		d.row("  refused", float64(l.refused), "appends", atMost(0), nil)
		d.row("  upload rate", l.putRate(), "PUT/s", atMost(32), nil)
		return nil
	}
}

func shortWindow(ctx context.Context, d *deployment) error {
	l, err := d.loadNewWriter(ctx, schedule(d.scaled(1000), 100), "--shared-window", "10ms")
	if err != nil {
		return err
	}
	put, err := d.barePut(ctx)
	if err != nil {
		return err
	}
	d.row("100/s on one shard, --shared-window 10ms, p99", p99(l.latencies)/put, "x PUT", atMost(3), l.cost)
	d.row("  refused", float64(l.refused), "appends", atMost(0), nil)
	return nil
}

// outageRecovery measures from the end of an outage to the last slow or refused append.
func outageRecovery(ctx context.Context, d *deployment) error {
	const rate, begin, watched, normal = 12, 2, 10, 0.5 // per second, then seconds
	end := begin + d.scaled(30)
	w, err := d.writer(ctx)
	if err != nil {
		return err
	}
	if err := w.client.Flush(ctx); err != nil {
		return err
	}
	defer time.AfterFunc(begin*time.Second, func() { d.proxy.Add(&faultproxy.Rule{Fault: faultproxy.Reset{}}) }).Stop()
	defer time.AfterFunc(time.Duration(end)*time.Second, d.proxy.Clear).Stop()
	due := schedule((end+watched)*rate, rate)
	l, err := d.sharedLoad(ctx, w, due)
	if err != nil {
		return err
	}
	recovered := float64(end)
	for i, latency := range l.latencies {
		if math.IsInf(latency, 1) {
			recovered = max(recovered, due[i].Seconds())
		} else if latency > normal {
			recovered = max(recovered, due[i].Seconds()+latency)
		}
	}
	d.row(fmt.Sprintf("latency under %g s again after a %d s outage", normal, end-begin), recovered-float64(end), "s", atMost(5), l.cost)
	return nil
}

// appendKeyed appends one row. The client adds an idempotency key.
func (s *server) appendKeyed(ctx context.Context) error {
	_, err := s.client.Append(ctx, "small", []segment.Row{{Payload: textRows(1)[:smallRow-1]}}, client.AppendOptions{})
	return err
}

// oneRowSlots publishes n slots of one row each.
func (s *server) oneRowSlots(ctx context.Context, n int) error {
	for range n {
		if err := errors.Join(s.appendKeyed(ctx), s.client.Flush(ctx)); err != nil {
			return err
		}
	}
	return nil
}

func slotSize(ctx context.Context, d *deployment) error {
	w, err := d.writer(ctx)
	if err != nil {
		return err
	}
	keys, slots := d.scaled(10_000), d.scaled(500) // enough slots to average over occasional large ones
	var g errgroup.Group
	g.SetLimit(16)
	for range keys {
		g.Go(func() error { return w.appendKeyed(ctx) })
	}
	if err := errors.Join(g.Wait(), w.client.Flush(ctx)); err != nil {
		return err
	}
	c, err := d.measure(w, func() error {
		d.proxy.SetProfile(faultproxy.Profile{}) // only bytes are measured
		return w.oneRowSlots(ctx, slots)
	})
	if err != nil {
		return err
	}
	d.row(fmt.Sprintf("one-row slot after %d keyed appends, mean", keys), float64(c.UploadedBytes)/float64(slots)/1000, "KB", below(4), c)
	return nil
}

// appendBulk appends data as rows of one stream, a few batches at a time.
func (s *server) appendBulk(ctx context.Context, data []byte, rowBytes int) error {
	return s.appendBatches(ctx, data, batch{bulkBatchBytes / rowBytes, rowBytes}, client.AckLocal, 4)
}

func (s *server) appendBatches(ctx context.Context, data []byte, b batch, ack client.Ack, inFlight int) error {
	var g errgroup.Group
	g.SetLimit(inFlight)
	for rows := range slices.Chunk(data, b.rows*b.rowBytes) {
		g.Go(func() error {
			var list []segment.Row
			for payload := range slices.Chunk(rows, b.rowBytes) {
				list = append(list, segment.Row{Payload: payload})
			}
			_, err := s.client.Append(ctx, "bulk", list, client.AppendOptions{Ack: ack})
			return err
		})
	}
	return g.Wait()
}

const bulkBatchBytes = 1 << 20

func backlogUpload(ctx context.Context, d *deployment) error {
	w, err := d.writer(ctx)
	if err != nil {
		return err
	}
	size := d.scaled(512) << 20
	d.proxy.Add(&faultproxy.Rule{Fault: faultproxy.Reset{}})
	if err := w.appendBulk(ctx, randomBytes(size), 64<<10); err != nil {
		return err
	}
	var start time.Time
	c, err := d.measure(w, func() error {
		before := d.proxy.Traffic().Writes
		d.proxy.Clear()
		flushed := make(chan error, 1)
		go func() { flushed <- w.client.Flush(ctx) }()
		// The clock starts at the first write request; the outage scenario measures the backoff.
		for d.proxy.Traffic().Writes == before && len(flushed) == 0 {
			time.Sleep(lookEvery)
		}
		start = time.Now()
		return <-flushed
	})
	if err != nil {
		return err
	}
	seconds := time.Since(start).Seconds()
	bare, err := d.bareUpload(ctx, size)
	if err != nil {
		return err
	}
	floor, err := d.floorUpload(ctx, size)
	if err != nil {
		return err
	}
	d.row("bare upload, 8 connections", float64(size)/1e6/bare.wall, "MB/s", target{}, bare)
	d.row("backlog upload of one shard", float64(size)/1e6/seconds, "MB/s", target{}, c)
	d.row("  compared with the bare upload", bare.wall/seconds, "x", atLeast(0.7), nil)
	d.row("  floor: only read, verify, encode and upload", bare.wall/floor.wall, "x", target{}, nil)
	return nil
}
