package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// awaitedChecks is how many repeated checks a write waits for, so that a slow store or a
	// brief fault does not fail the start. After them, writes fail immediately.
	awaitedChecks = 4
	recheckFirst  = 100 * time.Millisecond
	recheckMax    = 10 * time.Second
)

// checkBuckets runs Config.Check on each reachable bucket. One whose check is inconclusive stays
// readable, but is not written to until a background check passes.
func (c *Config) checkBuckets(ctx context.Context, n *Node, m Mode) error {
	configs := c.configsOfBuckets(ctx, n, m)
	var checks []*runningCheck
	for class, set := range n.Classes {
		for i, store := range set {
			if c := configs[store]; c != nil && c.Check != nil {
				checks = append(checks, c.startCheck(ctx, n, class, i))
			}
		}
	}
	var failed error
	for _, r := range checks {
		failed = errors.Join(failed, r.await(ctx, n))
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	return failed
}

// configsOfBuckets returns the Config that checks each reachable bucket. The others are checked when
// they return. A bucket that this start adds to the deployment is checked like the first one.
func (c *Config) configsOfBuckets(ctx context.Context, n *Node, m Mode) map[*objstore.Store]*Config {
	added := *c
	added.use.First = true
	if c.FirstCheck != nil {
		added.Check = c.FirstCheck
	}
	stores := slices.Concat(slices.Collect(maps.Values(n.Classes))...)
	mayAdd := m == ModeCreate && !c.use.First && added.Check != nil && len(stores) > 1
	configs := map[*objstore.Store]*Config{}
	for _, store := range stores {
		if _, away := awayOf(store); away {
			continue
		}
		configs[store] = c
		if !mayAdd {
			continue
		}
		// check.Ensure reads the same object, and reports any other failure.
		if _, err := store.Head(ctx, segment.StampKey()); errors.Is(err, objstore.ErrNotFound) {
			configs[store] = &added
		}
	}
	return configs
}

// gateWrites replaces the bucket's store with one that writes only after a check has passed.
func (r *runningCheck) gateWrites(ctx context.Context, n *Node, cause error) error {
	c, direct := r.config, n.Classes[r.class][r.index]
	r.gate = &unverified{Driver: direct.Driver(), awaited: make(chan struct{})}
	r.gate.reason.Store(&cause)
	store, err := objstore.New(r.gate, storeConfig(direct.Driver()))
	if err != nil {
		return err
	}
	n.Classes[r.class][r.index] = store
	log := n.log().With("store", store.Name())
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	go func() {
		defer close(done)
		select {
		case <-r.done:
			r.gate.conclude(r.err, log)
		case <-ctx.Done():
		}
		if cause := r.gate.err(); ctx.Err() == nil && errors.Is(cause, errUnverified) {
			log.Warn("the bucket check did not complete at startup; uploads and deletes are suspended while it is retried", "error", cause)
		}
		r.gate.recheck(ctx, log, func() error { return c.Check(ctx, objstore.Classes{r.class: {direct}}, c.use) })
	}()
	n.OnClose(func() error { cancel(); <-done; return nil })
	return nil
}

// BucketsVerified returns an error while writes to the first bucket of a class are suspended,
// unless that is because it has been unreachable since the start.
func (n *Node) BucketsVerified() (err error) {
	err = n.failedDeferred()
	for _, u := range n.unverified {
		err = errors.Join(err, u.err())
	}
	return err
}

// AwaitBuckets is BucketsVerified after the repeated checks that a write would wait for.
func (n *Node) AwaitBuckets(ctx context.Context) error {
	for _, u := range n.unverified {
		select {
		case <-u.awaited:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return n.BucketsVerified()
}

// unverified is a driver that rejects writes and deletes until its bucket passes the check.
// Parts and completes need no guard, because they follow CreateUpload.
type unverified struct {
	objstore.Driver
	reason  atomic.Pointer[error]
	awaited chan struct{} // closed when writes stop waiting for the check
}

func (u *unverified) err() error { return *u.reason.Load() }

// conclude takes the result of a check.
func (u *unverified) conclude(err error, log *slog.Logger) {
	if err != nil && !errors.Is(err, errUnverified) {
		log.Error("the bucket failed its checks and is not written to; fix it and restart", "error", err)
		err = fmt.Errorf("%w: %w", objstore.ErrUnsupported, err)
	}
	u.reason.Store(&err)
}

func (u *unverified) recheck(ctx context.Context, log *slog.Logger, check func() error) {
	pause := recheckFirst
	pending := func() bool { return ctx.Err() == nil && errors.Is(u.err(), errUnverified) }
	again := func() {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		pause = min(2*pause, recheckMax)
		err := check()
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			log.Info("conditional writes are verified; uploads and deletes resume")
		}
		u.conclude(err, log)
	}
	for i := 0; i < awaitedChecks && pending(); i++ {
		again()
	}
	close(u.awaited)
	for pending() {
		again()
	}
}

// WritesSuspended lets an automatic writer decline shards that it could not publish.
func (u *unverified) WritesSuspended() bool { return u.err() != nil }

// admit fails with an *objstore.Error, as drivers do: a writer starts despite only such errors.
func (u *unverified) admit(ctx context.Context, op objstore.Op, key string) error {
	select {
	case <-u.awaited:
	case <-ctx.Done():
	}
	err := u.err()
	for _, kind := range []error{objstore.ErrDenied, objstore.ErrUnavailable} {
		if errors.Is(err, errUnverified) && errors.Is(err, kind) {
			return &objstore.Error{Op: string(op), Key: key, Kind: kind, Err: fmt.Errorf("the bucket check failed: %w", err)}
		}
	}
	return err
}

func (u *unverified) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, opts objstore.PutOptions) (objstore.Info, error) {
	if err := u.admit(ctx, objstore.OpPut, key); err != nil {
		return objstore.Info{}, err
	}
	return u.Driver.Put(ctx, key, body, size, opts)
}

func (u *unverified) CreateUpload(ctx context.Context, key string, meta map[string]string) (string, error) {
	if err := u.admit(ctx, objstore.OpCreateUpload, key); err != nil {
		return "", err
	}
	return u.Driver.CreateUpload(ctx, key, meta)
}

func (u *unverified) Delete(ctx context.Context, keys []string) ([]objstore.DeleteResult, error) {
	if err := u.admit(ctx, objstore.OpDelete, ""); err != nil {
		return nil, err
	}
	return u.Driver.Delete(ctx, keys)
}
