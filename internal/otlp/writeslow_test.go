package otlp

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/segment"
)

// As in the broker, a call stores its other batches at once, but returns only with the slow one.
func TestSlowStreamDoesNotDelayTheOthers(t *testing.T) {
	for name, c := range map[string]struct{ streams, parts int }{
		"later calls": {streams: (parallelCalls + 1) * broker.MaxAppends, parts: 1},
		"later parts": {streams: 2, parts: 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var stored atomic.Int64
				release := make(chan struct{})
				r := receiver(t, newLog(), func(d *Deps) {
					d.Append = func(_ context.Context, batches []Batch) []error {
						stored.Add(int64(len(batches)))
						if slices.ContainsFunc(batches, func(b Batch) bool { return b.Stream == "slow" }) {
							stored.Add(-1)
							<-release
						}
						return make([]error, len(batches))
					}
				})
				one := []*part{{rows: make([]segment.Row, 1)}}
				groups := []*group{{stream: "slow", parts: one}}
				for i := range c.streams {
					groups = append(groups, &group{stream: strconv.Itoa(i), parts: slices.Repeat(one, c.parts)})
				}
				go func() {
					defer close(release)
					synctest.Wait()
					if got, want := stored.Load(), int64(c.streams*c.parts); got != want {
						t.Errorf("%d batches are stored while one stream is blocked, want %d", got, want)
					}
				}()
				if err := r.newWriting("").write(t.Context(), groups); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
