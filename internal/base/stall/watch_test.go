package stall

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatch(t *testing.T) {
	t.Parallel()
	failure := errors.New("any cause")
	repeat := func(n int, step func()) {
		for range n {
			time.Sleep(10 * time.Second)
			step()
		}
	}
	queued := func(ctx context.Context, holderProgresses bool) {
		var q Queue
		holder := new(Watch).Begin(context.Background())
		q.Hold(holder)
		q.Wait(ctx)
		repeat(7, func() {
			if holderProgresses {
				Progress(holder)
			}
		})
	}
	for name, c := range map[string]struct {
		run     func(context.Context, *Watch)
		stalled bool
	}{
		"idle":                 {func(_ context.Context, w *Watch) { w.End(); time.Sleep(time.Hour) }, false},
		"hangs":                {func(context.Context, *Watch) { time.Sleep(After) }, true},
		"long":                 {func(ctx context.Context, _ *Watch) { repeat(100, func() { Progress(ctx) }) }, false},
		"long after a failure": {func(ctx context.Context, w *Watch) { w.Result(failure); repeat(100, func() { Progress(ctx) }) }, false},
		"fails half way":       {func(ctx context.Context, w *Watch) { repeat(7, func() { Progress(ctx); w.Result(failure) }) }, true},
		"recovers":             {func(_ context.Context, w *Watch) { repeat(7, func() { w.Result(failure) }); w.Result(nil) }, false},
		"waits for a long job": {func(ctx context.Context, _ *Watch) { queued(ctx, true) }, false},
		"waits for a hung job": {func(ctx context.Context, _ *Watch) { queued(ctx, false) }, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var w Watch
			c.run(w.Begin(t.Context()), &w)
			if got := w.Stalled(); (got != "") != c.stalled {
				t.Errorf("%s: Stalled() = %q", name, got)
			}
		})
	}
}
