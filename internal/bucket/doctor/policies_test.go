package doctor_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/objstore"
)

func TestPolicyThatEnforcesConditionalWrites(t *testing.T) {
	enforce := func(_ context.Context, c call) error {
		if !c.opts.IfNoneMatch && c.opts.IfMatch == "" {
			return &objstore.Error{Op: "put", Key: c.key, Kind: objstore.ErrDenied}
		}
		return nil
	}
	healthy(t, mustRun(t, &liar{Driver: newMem(), onPut: enforce, onComplete: enforce}))
}

func TestOneWritePerKeyPerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		last := map[string]time.Time{}
		limit := func(_ context.Context, c call) error {
			mu.Lock()
			defer mu.Unlock()
			if time.Since(last[c.key]) < time.Second {
				return &objstore.Error{Op: "put", Key: c.key, Kind: objstore.ErrUnavailable, Throttled: true}
			}
			last[c.key] = time.Now()
			return nil
		}
		healthy(t, mustRun(t, &liar{Driver: newMem(), onPut: limit, onComplete: limit}))
	})
}
