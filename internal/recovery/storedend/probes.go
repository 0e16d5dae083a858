package storedend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// A probe that took slowFailure to fail is not repeated for retryProbeAfter, so that reads go to the owner at once.
const slowFailure, retryProbeAfter = time.Second, 5 * time.Second

// endProbes has each chain's sharedProbe. The zero value is ready to use.
type endProbes struct {
	mu      sync.Mutex
	byChain map[segment.Chain]*sharedProbe
}

func (e *endProbes) of(c segment.Chain) *sharedProbe {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byChain == nil {
		e.byChain = map[segment.Chain]*sharedProbe{}
	}
	if e.byChain[c] == nil {
		e.byChain[c] = &sharedProbe{probes: wakeup.NewFresh[probeResult]()}
	}
	return e.byChain[c]
}

// sharedProbe lets concurrent reads share a probe, and also its failure.
type sharedProbe struct {
	probes *wakeup.Fresh[probeResult]

	// Only the probe that is running uses these.
	slowFailure error
	retryAt     time.Time
}

type probeResult struct {
	tail bucketTail
	err  error
}

func (p *sharedProbe) run(ctx context.Context, probe func() (bucketTail, error)) (bucketTail, error) {
	got, err := p.probes.Do(ctx, func() (probeResult, error) {
		began := time.Now()
		if began.Before(p.retryAt) {
			return probeResult{err: p.slowFailure}, nil
		}
		tail, err := probe()
		if err != nil && ctx.Err() != nil { // the failure is only this read's
			return probeResult{}, err
		}
		if errors.Is(err, objstore.ErrUnavailable) && time.Since(began) >= slowFailure {
			p.slowFailure, p.retryAt = err, time.Now().Add(retryProbeAfter)
		}
		return probeResult{tail, err}, nil
	})
	if errors.Is(err, wakeup.ErrNoTurn) {
		return bucketTail{}, fmt.Errorf("check the bucket for the newest rows: %w", err)
	}
	return got.tail, cmp.Or(err, got.err)
}
