package wakeup

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var errOutage = errors.New("outage")

func TestPollSchedule(t *testing.T) {
	backOff := func(last Outcome) time.Duration {
		if last.Err != nil {
			return 10 * last.Took
		}
		return time.Second
	}
	for name, c := range map[string]struct {
		poll   Poll
		starts []float64 // on the fake clock, of steps that fail after two seconds
		yields int
	}{
		"default":    {Poll{Every: 5 * time.Second}, []float64{5, 12, 19}, 3},
		"at once":    {Poll{Every: 5 * time.Second, AtOnce: true}, []float64{0, 7, 14}, 2},
		"fixed rate": {Poll{Every: 5 * time.Second, FixedRate: true}, []float64{5, 10, 15}, 3},
		"overrun":    {Poll{Every: time.Second, FixedRate: true}, []float64{1, 3, 5}, 1},
		"varying":    {Poll{Pause: backOff}, []float64{1, 23, 45}, 3},
		"own wait":   {Poll{Every: time.Second, Wait: Wait}, []float64{1, 4, 7}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var starts []float64
			yields, began := 0, time.Now()
			ctx := Task{Await: func(string) { yields++ }}.Start(t.Context(), "poll")
			c.poll.Run(ctx, func(context.Context) error {
				starts = append(starts, time.Since(began).Seconds())
				if len(starts) == len(c.starts) {
					return ErrStop
				}
				time.Sleep(2 * time.Second)
				return errOutage
			})
			if !slices.Equal(starts, c.starts) || yields != c.yields {
				t.Errorf("%s: steps at %v with %d yields, want %v with %d", name, starts, yields, c.starts, c.yields)
			}
		})
	}
}

func TestPollWarnings(t *testing.T) {
	for name, c := range map[string]struct {
		results []error
		want    int
	}{
		"shutdown":    {nil, 0},
		"stop":        {[]error{ErrStop}, 0},
		"two outages": {[]error{errOutage, errOutage, nil, errOutage}, 2},
		"long outage": {slices.Repeat([]error{errOutage}, 25), 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var log strings.Builder
			poll := Poll{Every: time.Minute, Logger: slog.New(slog.NewTextHandler(&log, nil)), Warning: "retrying"}
			steps := 0
			poll.Run(ctx, func(ctx context.Context) error {
				if steps == len(c.results) {
					cancel()
					return ctx.Err()
				}
				steps++
				return c.results[steps-1]
			})
			if got := strings.Count(log.String(), "retrying"); got != c.want {
				t.Errorf("%s: %d warnings, want %d", name, got, c.want)
			}
		})
	}
}

func TestPollStartsNoStepAfterCancellation(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ctx = Task{Await: func(string) { cancel() }}.Start(ctx, "poll")
	Poll{Every: time.Nanosecond}.Repeat(ctx, func() { t.Fatal("a step ran although the context ended before its turn") })
	Poll{AtOnce: true}.Repeat(ctx, func() { t.Fatal("the first step ran with an ended context") })
}
