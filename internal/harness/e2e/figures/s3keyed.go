//go:build unix

package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/base/wakeup"
)

const (
	requestRate    = 5000
	requestSenders = 256
	requestStreams = 1000
	// requestSeconds is longer than the six minutes for which a writer keeps a key.
	requestSeconds = 400
	// retryAge is just inside the five minutes for which a retry is promised to be stored once.
	retryAge = 290 * time.Second
)

// keyedRequests sends one-row requests that each have a new key, and then retries an old one.
// A refused request fails the scenario. The memory limit is that of a small pod.
func keyedRequests(ctx context.Context, d *durable) error {
	w, err := d.writer(ctx, "--memory-limit", "512MiB")
	if err != nil {
		return err
	}
	body := textRows(1)
	send := func(ctx context.Context, n int) ([]byte, error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("%s/v1/streams/s%d/rows", w.url, n%requestStreams), bytes.NewReader(body))
		if err != nil {
			return nil, err
		}
		req.Header.Set("Idempotency-Key", fmt.Sprint("request-", n))
		return d.send(req)
	}
	requests := requestRate * d.scaled(requestSeconds)
	c, err := d.measure(w, func() error {
		start := time.Now()
		senders, ctx := errgroup.WithContext(ctx)
		for first := range requestSenders {
			senders.Go(func() error {
				for n := first; n < requests; n += requestSenders {
					if err := wakeup.Sleep(ctx, time.Until(start.Add(time.Duration(n)*time.Second/requestRate))); err != nil {
						return err
					}
					if _, err := send(ctx, n); err != nil {
						return err
					}
				}
				return nil
			})
		}
		return senders.Wait()
	})
	if err != nil {
		return err
	}
	c.steady = true
	d.row(fmt.Sprintf("%d keyed requests, offered at %d/s", requests, requestRate), float64(requests)/c.wall, "req/s", atLeast(0.99*requestRate), c)
	d.row("  memory", c.peakMiB(), "MiB", atMost(512), nil)

	old := max(0, requests-int(retryAge.Seconds())*requestRate)
	response, err := send(ctx, old)
	if err != nil {
		return err
	}
	if !bytes.Contains(response, []byte(`"repeated":true`)) {
		return fmt.Errorf("the retry of request %d was stored again: %s", old, response)
	}
	return nil
}
