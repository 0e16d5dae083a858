package cli

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
)

// signalAfter is a context that is cancelled once it has been checked a number of times.
type signalAfter struct {
	context.Context
	checks atomic.Int64
	signal func()
}

func (c *signalAfter) check() {
	if c.checks.Add(-1) == 0 {
		c.signal()
	}
}

func (c *signalAfter) Done() <-chan struct{} {
	c.check()
	return c.Context.Done()
}

func (c *signalAfter) Err() error {
	c.check()
	return c.Context.Err()
}

func TestInterruptedCommandsNameTheSignal(t *testing.T) {
	effort.Sweep(t)
	t.Parallel()
	s := newRebuildSite(t, "", "bucket")
	cause := errors.New("stopped by a signal")
	for _, args := range [][]string{{"fsck", "--deep"}, {"cat", "a"}, {"scan", "0"}, {"streams"}, {"status"}, {"rebuild", "--dry-run"}} {
		for checks := int64(1); ; checks += 5 {
			inner, cancel := context.WithCancelCause(t.Context())
			ctx := &signalAfter{Context: inner, signal: func() { cancel(cause) }}
			ctx.checks.Store(checks)
			var out, errs bytes.Buffer
			code := run(ctx, s.args(args...), streams{in: strings.NewReader(""), out: &out, err: &errs})
			signalled := inner.Err() != nil
			cancel(nil)
			if !signalled {
				break
			}
			if code != exitOK && (code != exitFailed || !strings.Contains(errs.String(), cause.Error())) {
				t.Errorf("%s, at check %d: exit %d: %s", args[0], checks, code, &errs)
			}
		}
	}
}
