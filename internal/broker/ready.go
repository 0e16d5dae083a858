package broker

import (
	"context"
	"sync"
	"time"
)

const (
	// ReadyCheckEvery is how long the result of Options.ReadyCheck is reused.
	ReadyCheckEvery = 5 * time.Second
	// ReadyCheckTime limits one check, because probes time out after a few seconds.
	ReadyCheckTime = 3 * time.Second
)

// Ready returns nil if requests should be sent to this process: a writer whose shards all take
// rows, or another process whose catalog and bucket respond.
func (b *Broker) Ready(ctx context.Context) error {
	select {
	case <-b.opts.Stopping:
		return ErrStopping
	default:
	}
	if w := b.current.Load().writer; w != nil {
		return w.Ready()
	}
	if b.opts.ReadyCheck == nil {
		return nil
	}
	return b.readiness.run(ctx, b.opts.ReadyCheck)
}

// cachedCheck keeps the last result of a check.
type cachedCheck struct {
	mu   sync.Mutex // held during a check, so that other callers wait for its result
	at   time.Time
	last error
}

func (c *cachedCheck) run(ctx context.Context, check func(context.Context) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); c.at.IsZero() || now.Sub(c.at) >= ReadyCheckEvery {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), ReadyCheckTime)
		defer cancel()
		c.last, c.at = check(ctx), now
	}
	return c.last
}
