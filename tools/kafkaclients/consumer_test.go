package kafkaclients

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/strandline/strandline/internal/harness/child"
)

// consumer is a client that consumes in the background.
type consumer struct {
	stop func()        // asks it to close
	done chan struct{} // closed when it has
	err  error         // valid after done

	mu      sync.Mutex
	records []record
}

// startConsumer also checks, at the end of the test, that the consumer closes without an error.
func startConsumer(t *testing.T, c client, j job) *consumer {
	ctx, cancel := context.WithCancel(t.Context())
	con := &consumer{stop: cancel, done: make(chan struct{})}
	go func() {
		defer close(con.done)
		con.err = c.consume(ctx, j, func(r record) {
			con.mu.Lock()
			defer con.mu.Unlock()
			con.records = append(con.records, r)
		})
	}()
	t.Cleanup(func() {
		if <-con.done; con.err != nil && !errors.Is(con.err, context.Canceled) {
			t.Errorf("the consumer failed: %v", con.err)
		}
	})
	return con
}

func (c *consumer) received() []record {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.records)
}

// await waits for a condition, and fails at once if one of the consumers ends.
func await(t *testing.T, what string, condition func() bool, consumers ...*consumer) {
	t.Helper()
	must(t, child.Poll(t.Context(), patience, what, func() (bool, error) {
		for _, c := range consumers {
			select {
			case <-c.done:
				return false, child.FatalError{Cause: errors.New(what + ": a consumer ended")}
			default:
			}
		}
		return condition(), nil
	}))
}

// expect checks that the consumer receives exactly these records, apart from their times, and returns them.
func (c *consumer) expect(t *testing.T, want []record) []record {
	t.Helper()
	await(t, "consume the records", func() bool { return len(c.received()) >= len(want) }, c)
	got := c.received()
	sameRecords(t, got, want)
	return got
}

func sameRecords(t *testing.T, got, want []record) {
	t.Helper()
	for i := range min(len(got), len(want)) {
		if got[i].String() != want[i].String() {
			t.Fatalf("record %d is %.200s, want %.200s", i, got[i], want[i])
		}
	}
	if len(got) != len(want) {
		t.Fatalf("got %d records, want %d", len(got), len(want))
	}
}
