package broker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/localtier"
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
	if err := b.opts.Serving.Err(); err != nil {
		return err
	}
	if w := b.current.Load().writer; w != nil {
		if err := w.Ready(); err != nil || b.opts.Reached == nil {
			return err
		}
		return b.opts.Reached()
	}
	if b.opts.ReadyCheck == nil {
		return nil
	}
	return b.readiness.run(ctx, b.opts.ReadyCheck)
}

// Outage returns nil unless this process is a writer whose database is unavailable. notReady is the
// result of Ready. It makes no request.
func (b *Broker) Outage(notReady error) *health.Outage {
	if b.opts.Process.Outage == nil {
		return nil
	}
	return health.OutageOf(b.opts.Process.Outage(), b.Dependencies().CatalogLacks, notReady)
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

// CheckedWriter is a writer whose readiness includes the disk, the buckets and the catalog.
type CheckedWriter struct {
	*localtier.Writer
	Node *node.Node
	// MinFreeDisk is the free space below which appends are rejected. Negative is not checked.
	MinFreeDisk int64
	// Room is that of an auditor on the same disk. It may be nil.
	Room *node.RewriteRoom
	// Migrated fails once a newer release has migrated the catalog, after which the writer still
	// acknowledges rows until its lease ends, but cannot publish them. It may be nil.
	Migrated func() error
}

// Ready returns nil while every shard takes rows and can publish them.
func (w CheckedWriter) Ready() error {
	err := errors.Join(w.Writer.Ready(), w.checkDisk())
	if err == nil {
		err = w.Node.Stale()
	}
	if err = errors.Join(err, w.Node.BucketsVerified()); w.Migrated != nil {
		err = errors.Join(err, w.Migrated())
	}
	return err
}

func (w CheckedWriter) checkDisk() error {
	if w.MinFreeDisk < 0 {
		return nil
	}
	free, err := node.FreeSpace(w.Node.Dir)
	if err != nil || free >= w.MinFreeDisk {
		return err
	}
	also := ""
	if w.Room.Held() != "" {
		also = ", and compaction is paused"
	}
	return fmt.Errorf("the disk is full: %s has %s left, --min-free-disk is %s: appends are rejected until space is freed%s",
		w.Node.Dir, printable.Bytes(free), printable.Bytes(w.MinFreeDisk), also)
}
