package node

import (
	"context"
	"errors"
	"sync"

	"github.com/strandline/strandline/objstore"
)

// runningCheck is the first call of Config.Check for one bucket.
type runningCheck struct {
	config *Config
	class  string
	index  int // in its class

	writable chan struct{} // closed if Open need not wait for the rest; see Config.OverlapCheck
	done     chan struct{}
	err      error // valid once done is closed

	gate *unverified // set by gateWrites
}

// startCheck checks a bucket in the background, until n is closed at the latest.
func (c *Config) startCheck(ctx context.Context, n *Node, class string, i int) *runningCheck {
	r := &runningCheck{config: c, class: class, index: i, writable: make(chan struct{}), done: make(chan struct{})}
	store, use := n.Classes[class][i], c.use
	if c.OverlapCheck && i == 0 && !use.First && !isDirectory(store) {
		use.Writable = sync.OnceFunc(func() { close(r.writable) })
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer close(r.done)
		r.err = c.Check(ctx, objstore.Classes{class: {store}}, use)
	}()
	n.OnClose(func() error { cancel(); <-r.done; return nil })
	return r
}

// await returns once the bucket is fit, or its writes are held back until that is known.
func (r *runningCheck) await(ctx context.Context, n *Node) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-r.writable:
		n.overlapping = append(n.overlapping, r)
		return r.gateWrites(ctx, n, errUnverified)
	case <-r.done:
	}
	if !errors.Is(r.err, errUnverified) {
		return r.err
	}
	if err := r.gateWrites(ctx, n, r.err); err != nil {
		return err
	}
	if r.index == 0 {
		n.unverified = append(n.unverified, r.gate)
	}
	return nil
}

// FinishChecks waits for the checks that Config.OverlapCheck left running. It returns what Open and
// AwaitBuckets would have returned without that option.
func (n *Node) FinishChecks(ctx context.Context) (errs error) {
	for _, r := range n.overlapping {
		select {
		case <-r.gate.awaited:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		err := r.err
		if errors.Is(err, errUnverified) {
			err = r.gate.err()
		}
		errs = errors.Join(errs, err)
	}
	return errs
}
