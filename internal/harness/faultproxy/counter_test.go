//go:build unix

package faultproxy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/objstore"
)

const (
	workers    = 8
	increments = 15
)

// tallies is the counter's object: how often each worker is in it. So an unknown outcome
// can be read back, and no two bodies are alike (ETags may be digests of them).
type tallies map[string]int

// TestCounter: 8 workers add 15 each by compare-and-set while answers are lost and
// requests land late or twice. The counter ends exact: what a worker was told, or read
// back after "unknown", is what stands, and late requests change nothing any more.
func TestCounter(t *testing.T) {
	effort.Sweep(t)
	for name, fault := range map[string]Fault{
		"drop": DropAnswer{}, "late": nil, "twice": Duplicate{KeepFirst: true}, "reset": Reset{},
	} {
		t.Run(name, func(t *testing.T) {
			diagonal(t, func(t *testing.T, c *cell) {
				fault, late := fault, &ApplyLate{}
				if fault == nil {
					fault = late
				}
				c.under(t, &Rule{Name: name, Ops: []objstore.Op{objstore.OpPut}, When: Share(1, 4), Fault: fault})
				told := c.count(t, func() { c.release(t, late, -1) })
				if told.falseLosses > 0 {
					t.Errorf("%d increments were applied and called lost", told.falseLosses)
				}
				t.Logf("%d requests, %d unknown, of which %d applied", c.proxy.Total(), told.unknown, told.unknownApplied)
			})
		})
	}
}

// TestCounterTwice: a proxy that sends a request again and hands on the second answer
// makes a refusal of a success. If another worker wrote in between, no read-back by
// nonce can tell, and the worker hears "precondition failed" of what was applied.
//
// BUG: PutIfMatch cannot know of repeats that it did not make. Whoever needs to be sure
// reads its own mark in the body, as this counter does.
func TestCounterTwice(t *testing.T) {
	effort.Sweep(t)
	cells(t, func(t *testing.T, c *cell) {
		c.under(t, &Rule{Name: "twice", Ops: []objstore.Op{objstore.OpPut}, When: Share(1, 4), Fault: Duplicate{}})
		told := c.count(t, func() {})
		t.Logf("%d of %d applied increments were called lost", told.falseLosses, workers*increments)
	})
}

// outcomes are what all workers together were told.
type outcomes struct {
	mu                                   sync.Mutex
	unknown, unknownApplied, falseLosses int
}

// count runs the workers, calls settle when they are done, and checks the end.
func (c *cell) count(t *testing.T, settle func()) *outcomes {
	t.Helper()
	const key = "rw/counter"
	if _, err := c.past(t).PutOnce(t.Context(), key, []byte(`{}`), nil); err != nil {
		t.Fatal(err)
	}
	var (
		told outcomes
		wg   sync.WaitGroup
		errs = make([]error, workers)
	)
	for i := range workers {
		s := c.store(t, nil)
		wg.Go(func() { errs[i] = c.work(t.Context(), s, key, strconv.Itoa(i), &told) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		var end tallies
		if err := json.Unmarshal(c.stands(t, key), &end); err != nil {
			t.Fatal(err)
		}
		for i := range workers {
			if n := end[strconv.Itoa(i)]; n != increments {
				t.Errorf("worker %d is in it %d times, want %d", i, n, increments)
			}
		}
		settle() // what is still on its way lands, and all must be as before
	}
	return &told
}

// work adds to the counter until it is in it often enough. It takes no answer but
// success at its word without looking at the counter again.
func (c *cell) work(ctx context.Context, s *objstore.Store, key, me string, told *outcomes) error {
	mine, last := 0, error(nil)
	for {
		body, info, err := s.ReadAll(ctx, key, 1<<20)
		if err != nil {
			return err
		}
		var now tallies
		if err := json.Unmarshal(body, &now); err != nil {
			return err
		}
		applied := now[me] - mine
		if applied < 0 || applied > 1 || (applied > 0 && last == nil) {
			return fmt.Errorf("worker %s was told of %d increments, the last with %w, and %d stand", me, mine, last, now[me])
		}
		told.hear(last, applied)
		if mine += applied; mine == increments {
			return nil
		}
		now[me]++
		if body, err = json.Marshal(now); err != nil {
			return err
		}
		_, last = s.PutIfMatch(ctx, key, body, info.ETag)
		switch {
		case last == nil:
			if mine++; mine == increments {
				return nil
			}
		case !is(last, objstore.ErrPrecondition, objstore.ErrAmbiguous, objstore.ErrConflict, objstore.ErrUnavailable):
			return last
		}
	}
}

// hear enters what became of an increment of which a worker was told err.
func (o *outcomes) hear(err error, applied int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case errors.Is(err, objstore.ErrAmbiguous):
		o.unknown++
		o.unknownApplied += applied
	case err != nil:
		o.falseLosses += applied
	}
}
