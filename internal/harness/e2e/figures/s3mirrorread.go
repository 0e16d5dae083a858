//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/segment"
)

func oneRow(payload string) []segment.Row { return []segment.Row{{Payload: []byte(payload)}} }

// keyedProducer appends numbered rows to one stream. Each row's payload is its idempotency key.
type keyedProducer struct {
	client  *client.Client
	stream  string
	acked   []segment.Seq
	resumed time.Time
}

func (p *keyedProducer) key(n int) string { return fmt.Sprint(p.stream, "-", n) }

func (p *keyedProducer) append(ctx context.Context, n int) (segment.Seq, error) {
	got, err := p.client.Append(ctx, p.stream, oneRow(p.key(n)), client.AppendOptions{Ack: client.AckMirrored, Key: p.key(n)})
	return got.First, err
}

// run ends with the first append that began after the kill.
func (p *keyedProducer) run(ctx context.Context, killed *atomic.Bool) error {
	for last := false; !last && child.Pause(ctx, 20*time.Millisecond); {
		last = killed.Load()
		seq, err := p.append(ctx, len(p.acked))
		if err != nil {
			return err
		}
		p.acked, p.resumed = append(p.acked, seq), time.Now()
	}
	return ctx.Err()
}

// verify retries every append, and then counts the rows that are missing or moved, and the extra ones.
func (p *keyedProducer) verify(ctx context.Context) (misplaced, extra int, err error) {
	for n := range p.acked {
		if _, err := p.append(ctx, n); err != nil {
			return 0, 0, err
		}
	}
	misplaced = len(p.acked)
	for row, err := range p.client.Rows(ctx, p.stream, client.ReadOptions{}) {
		if err != nil {
			return 0, 0, err
		}
		if n := slices.Index(p.acked, row.Seq); n >= 0 && string(row.Payload) == p.key(n) {
			misplaced--
		} else if string(row.Payload) != warmUp {
			extra++
		}
	}
	return misplaced, extra, nil
}

// mirrorFailover kills one of two automatic writers under load, and deletes its disk.
func mirrorFailover(ctx context.Context, d *durable) error {
	victim, err := d.mirroredWriter(ctx, "--shards", "auto")
	if err != nil {
		return err
	}
	survivor, err := d.writer(ctx, "--shards", "auto")
	if err != nil {
		return err
	}
	producers := make([]keyedProducer, d.shards)
	var killed atomic.Bool
	var killedAt time.Time
	var unpublished float64
	c, err := d.measure(survivor, func() error {
		g, ctx := errgroup.WithContext(ctx)
		for i := range producers {
			producers[i] = keyedProducer{client: survivor.client, stream: d.streams[i]}
			g.Go(func() error { return producers[i].run(ctx, &killed) })
		}
		g.Go(func() (err error) {
			child.Pause(ctx, 5*time.Second) // half of a segment's age
			if unpublished, err = d.metric(ctx, victim, "strandline_mirror_bytes"); err != nil || unpublished == 0 {
				return errors.Join(errors.New("the writer to be killed reports no mirrored rows"), err)
			}
			killedAt = time.Now()
			defer killed.Store(true)
			return errors.Join(victim.Kill(), os.RemoveAll(d.writerDir(0)))
		})
		return g.Wait()
	})
	if err != nil {
		return err
	}
	var pause time.Duration
	var acked, misplaced, extra int
	for _, p := range producers {
		m, e, err := p.verify(ctx)
		if err != nil {
			return err
		}
		pause, acked, misplaced, extra = max(pause, p.resumed.Sub(killedAt)), acked+len(p.acked), misplaced+m, extra+e
	}
	d.row("writable after SIGKILL and a deleted disk", pause.Seconds(), "s", atMost(15), c)
	d.row("  unpublished at the kill", unpublished/1000, "KB", target{}, nil)
	d.row(fmt.Sprintf("  lost or moved, of %d acknowledged", acked), float64(misplaced), "rows", atMost(0), nil)
	d.row("  duplicates after retrying every append", float64(extra), "rows", atMost(0), nil)
	return nil
}

// mirrorReads reads without the owner, whose segments stay unpublished throughout.
func mirrorReads(ctx context.Context, d *durable) error {
	w, err := d.mirroredWriter(ctx, "--segment-age", "1h")
	if err != nil {
		return err
	}
	r, err := d.serve(ctx, "reader")
	if err != nil {
		return err
	}
	rounds, stale := d.scaled(20), 0
	c, err := d.measure(r, func() error {
		p := keyedProducer{client: w.client, stream: "cold"}
		for n := range rounds {
			if _, err := p.append(ctx, n); err != nil {
				return err
			}
			served := 0
			for _, err := range r.client.Rows(ctx, p.stream, client.ReadOptions{}) {
				if err != nil {
					return err
				}
				served++
			}
			cat, out := d.command(ctx, "cat", p.stream), &outputCount{}
			cat.Stdout = out
			if _, err := runWatched(cat); err != nil {
				return err
			}
			if served != n+1 || out.lines != n+1 {
				stale++
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	d.row(fmt.Sprintf("rows missed by a reader or cat, of %d", rounds), float64(stale), "rows", atMost(0), c)

	a := &audience{deployment: d.deployment, writer: w, reader: r, stream: "followed", ack: client.AckMirrored, received: make(chan error, 1)}
	ctx, cancel := context.WithCancel(ctx)
	defer a.followers.Wait()
	defer cancel()
	if err := a.follow(ctx, false); err != nil {
		return err
	}
	var slowest float64
	c, err = d.measure(r, func() (err error) {
		slowest, err = a.broadcast(ctx, d.scaled(100), smallRow)
		return err
	})
	if err == nil {
		c.steady = true
		d.row("follower on a reader, slowest delivery", slowest*1000, "ms", atMost(250), c)
	}
	return err
}
