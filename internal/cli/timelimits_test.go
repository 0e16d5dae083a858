package cli

import (
	"context"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/harness/limittest"
)

func TestTimeLimitOfAReadinessCheck(t *testing.T) {
	limittest.Limit{Usual: 10 * time.Second}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		slow := func(ctx context.Context) error { return wakeup.Sleep(ctx, c.Takes) }
		p := newPulse(slow, time.Second, func() time.Duration { return time.Minute })
		p.once(t.Context())
		if err := p.ready(); err != nil {
			t.Errorf("unready after one check: %v", err)
		}
		for range 10 {
			p.once(t.Context())
		}
		return p.ready() == nil
	})
}
