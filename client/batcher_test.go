package client

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/segment"
)

// Rows of many goroutines share requests, each gets its own position, and one goroutine's keep their order.
func TestBatcher(t *testing.T) {
	for _, streams := range []int{1, 3, 600} {
		synctest.Test(t, func(t *testing.T) {
			d := newFakeDeployment(t, 2)
			b, err := d.client(Config{}).NewBatcher(BatcherConfig{Rows: 40, Bytes: 1000, Posts: 2})
			if err != nil {
				t.Fatal(err)
			}
			const each, writers = 20, 30
			var wg sync.WaitGroup
			for g := range writers {
				wg.Go(func() {
					for i := range each {
						stream, text := fmt.Sprint("s", (g+i*writers)%streams), fmt.Sprint(g, "-", i)
						at, err := b.Append(t.Context(), stream, segment.Row{Payload: []byte(text)})
						if got := d.rowAt(stream, at.Seq); err != nil || got != text || at.Term != 2 {
							t.Errorf("%s: position %v has %q: %v", text, at, got, err)
						}
					}
				})
			}
			wg.Wait()
			b.Close()
			if requests := len(d.requests()); requests > each*writers/3 || len(d.producers) > 2*writers {
				t.Errorf("%d rows of %d streams took %d requests and %d producers", each*writers, streams, requests, len(d.producers))
			}
			if _, err := b.Append(t.Context(), "s", segment.Row{}); !errors.Is(err, ErrClosed) {
				t.Error(err)
			}
		})
	}
}

// A request holds so many rows and bytes, and a row that is larger goes alone.
func TestBatcherBounds(t *testing.T) {
	l := &lane{limits: limits{appends: 3, bytes: 10}}
	for _, size := range []int{1, 1, 1, 1, 9, 2, 50, 10, 0} {
		l.add(&pendingAppend{bytes: size, options: &AppendOptions{}, caller: &caller{}})
	}
	for _, want := range []int{3, 2, 1, 1, 2} {
		if got := l.take(); len(got) != want {
			t.Errorf("%d rows, want %d", len(got), want)
		}
	}
}

func TestBatcherLimitsItsRequestsPerShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDeployment(t, 1)
		d.latency[0] = time.Second
		b, err := d.client(Config{}).NewBatcher(BatcherConfig{Posts: 3})
		if err != nil {
			t.Fatal(err)
		}
		for i := range 20 {
			go func() {
				if _, err := b.Append(t.Context(), fmt.Sprint("s", i), segment.Row{}); err != nil {
					t.Error(err)
				}
			}()
			time.Sleep(2 * gatherTime)
		}
		// The first call had no other to be combined with, so it is outside the limit.
		if got := len(d.requests()); got != 1+3 {
			t.Errorf("%d requests are in flight", got)
		}
		b.Close()
		d.wantRows(20)
	})
}

func TestBatcherConfig(t *testing.T) {
	c := (&hosts{}).client(t, Config{})
	for _, cfg := range []BatcherConfig{{Rows: -1}, {Append: AppendOptions{Key: "k"}}, {Append: AppendOptions{Producer: "p"}}} {
		if _, err := c.NewBatcher(cfg); !errors.Is(err, ErrConfig) {
			t.Errorf("%+v: %v", cfg, err)
		}
	}
}
