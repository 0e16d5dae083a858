//go:build unix

package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/segment"
)

// audience is a set of followers of one stream.
type audience struct {
	*deployment
	writer, reader *server
	stream         string
	ack            client.Ack
	reading        int
	received       chan error // one value per row and reading follower
	followers      sync.WaitGroup
}

// follow connects a follower until ctx ends. A stalled one never reads its response.
func (a *audience) follow(ctx context.Context, stalled bool) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, a.reader.url+"/v1/streams/"+a.stream+"/rows?follow=true", nil)
	if err != nil {
		return err
	}
	resp, err := a.http.Do(req) //nolint:bodyclose // closed when ctx ends
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = resp.Body.Close() }) // only read
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("follower %d: %s", a.reading+1, resp.Status)
	}
	if stalled {
		return nil
	}
	a.reading++
	a.followers.Go(func() {
		lines := bufio.NewReader(resp.Body)
		for ctx.Err() == nil {
			if line, err := lines.ReadBytes('\n'); err != nil || bytes.Contains(line, []byte(`"payload`)) {
				select {
				case a.received <- err:
				case <-ctx.Done():
				}
			}
		}
	})
	return nil
}

// broadcast appends single rows and returns the longest time, in seconds, from an
// acknowledgement until all reading followers had the row.
func (a *audience) broadcast(ctx context.Context, slots, rowBytes int) (slowest float64, err error) {
	row := []segment.Row{{Payload: bytes.Repeat([]byte{'x'}, rowBytes)}}
	for range slots {
		if _, err := a.writer.client.Append(ctx, a.stream, row, client.AppendOptions{Ack: a.ack}); err != nil {
			return 0, err
		}
		start, timeout := time.Now(), time.After(time.Minute)
		for got := range a.reading {
			select {
			case err = <-a.received:
			case <-timeout:
				err = context.DeadlineExceeded
			case <-ctx.Done():
				err = ctx.Err()
			}
			if err != nil {
				return 0, fmt.Errorf("%d of %d followers received a row: %w", got, a.reading, err)
			}
		}
		slowest = max(slowest, time.Since(start).Seconds())
	}
	return slowest, nil
}

func manyFollowers(ctx context.Context, d *deployment) error {
	w, err := d.writer(ctx)
	if err != nil {
		return err
	}
	r, err := d.serve(ctx, "reader")
	if err != nil {
		return err
	}
	const slots = 8 // with rows of 2 MB, more than the socket buffers of a stalled follower hold
	trial := func(stream string, reading, stalled, rowBytes int) (c *cost, slowest float64, err error) {
		a := &audience{deployment: d, writer: w, reader: r, stream: stream, ack: client.AckShared, received: make(chan error, reading)}
		ctx, cancel := context.WithCancel(ctx)
		defer a.followers.Wait()
		defer cancel()
		for i := range reading + stalled {
			if err := a.follow(ctx, i < stalled); err != nil {
				return nil, 0, err
			}
		}
		c, err = d.measure(r, func() (err error) {
			slowest, err = a.broadcast(ctx, slots, rowBytes)
			return err
		})
		c.steady = true
		return c, slowest, err
	}
	_, without, baseErr := trial("without", 2, 0, 2e6)
	if c, with, err := trial("with", 2, 1, 2e6); d.check("stalled follower", errors.Join(baseErr, err)) {
		// Deliveries vary by up to one interval of the reader's catalog poll.
		d.row("delay that a stalled follower adds to others", with-without, "s", atMost(1), c)
	}
	// The GET column includes the servers' periodic bucket checks. This rule only counts.
	var slotGets atomic.Int64
	d.proxy.Add(&faultproxy.Rule{
		Method: http.MethodGet,
		Key:    func(key string) bool { return strings.HasPrefix(key, segment.SlotPrefix(segment.Chain{Epoch: 1})) },
		When: func(int) bool {
			slotGets.Add(1)
			return false
		},
	})
	count := d.scaled(10_000)
	c, slowest, err := trial("many", count, 0, smallRow)
	if err != nil {
		return err
	}
	d.row(fmt.Sprintf("%d followers of one stream", count), float64(slotGets.Load())/slots, "GET/slot", atMost(1), c)
	d.row("  reader memory", c.peakMiB(), "MiB", atMost(1024), nil)
	d.row("  slowest delivery", slowest, "s", target{}, nil)
	return nil
}
