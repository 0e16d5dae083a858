package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// deferredEvery is the pause between checks of an unreachable primary, which all uploads wait for.
	deferredEvery = time.Second
	// deferredLimit bounds the checks of a primary that has responded.
	deferredLimit = 3 * time.Minute
	// outagePatience replaces awayPatience once a start has deferred one bucket.
	outagePatience = 2 * time.Second
)

// loadLastUsed reads the writer's record of its buckets, if that belongs to this catalog.
func (n *Node) loadLastUsed(ctx context.Context) error {
	last := readLastUsed(n.Dir)
	if len(last.Primaries) == 0 {
		return nil
	}
	settings, err := n.Catalog.Settings(ctx)
	if err == nil && settings.Deployment == last.Deployment {
		n.lastUsed = last
	}
	return err
}

// deferChecks lets a writer start without the first bucket of a class. The checks of a start run
// when it responds, and no other request reaches it until they pass.
func (c *Config) deferChecks(n *Node, class string, a *away) {
	cat := n.Catalog
	a.primary, a.err, a.next = true, primaryError(a.Name(), a.err), time.Now().Add(deferredEvery)
	a.hold = func(ctx context.Context, d objstore.Driver) (objstore.Capabilities, error) {
		store, err := a.storeForChecks(cat, d)
		if err != nil {
			return objstore.Capabilities{}, err
		}
		err = c.checkPrimary(ctx, &Node{Catalog: cat, Direct: cat, Classes: objstore.Classes{class: {store}}, Logger: c.Logger})
		return store.Capabilities(), err
	}
	n.deferred = append(n.deferred, a)
	a.say(slog.LevelWarn, "the bucket is unreachable; resuming this disk's shards, and uploading nothing until the bucket is checked", a.err)
}

// pauseToRetry is the Store's Sleep. Calls fail at once until the bucket is in use, and are retried
// as usual from then on.
func (a *away) pauseToRetry(ctx context.Context, d time.Duration) error {
	if err := a.unmet(); err != nil {
		return err
	}
	return wakeup.Wait(ctx, d)
}

// checkPrimary makes the checks of Open and Bootstrap on a node that has one bucket.
func (c *Config) checkPrimary(ctx context.Context, n *Node) error {
	first, cancel := withGrowingLimit(ctx, func() time.Duration { return n.measuredDelays().ForBoth(awayPatience) })
	defer cancel()
	if err := check.Verify(first, n.Catalog, n.Classes); err != nil {
		return err
	}
	if len(n.Classes[string(segment.ClassStandard)]) > 0 {
		if err := witness.New(n.Catalog, n.Classes).Check(ctx); err != nil {
			return err
		}
		if err := errors.Join(n.refuseOtherCopy(ctx), n.RefuseOutdated(ctx)); err != nil {
			return err
		}
	}
	if err := c.Check(ctx, n.Classes, c.use); err != nil {
		return err
	}
	tops, err := n.Catalog.Topologies(ctx)
	if err != nil || len(tops) == 0 {
		return err
	}
	if top := Newest(tops); len(n.Classes[string(top.Class)]) > 0 {
		_, err = check.EnsureEpoch(ctx, n.Catalog, n.Classes, top)
	}
	return err
}

// primaryError is what calls to a deferred bucket fail with. It keeps only the kinds that concern
// the whole bucket: a caller would take the ErrNotFound of a check for that of its own key.
func primaryError(name string, cause error) error {
	e := &objstore.Error{Op: "check", Key: name, Kind: objstore.ErrUnavailable, Err: errors.New(cause.Error())}
	switch {
	case witness.IsStale(cause):
		e.Err = staleError{cause.Error()}
	case errors.Is(cause, objstore.ErrDenied):
		e.Kind = objstore.ErrDenied
	case isOutage(cause), errors.Is(cause, context.DeadlineExceeded), errors.Is(cause, context.Canceled), errors.Is(cause, errAway):
		e.Err = fmt.Errorf("%w: %s", witness.ErrUnchecked, cause.Error())
	}
	return e
}

type staleError struct{ text string }

func (e staleError) Error() string { return e.text }
func (staleError) Unwrap() error   { return catalog.ErrRolledBack }

// isDeferred reports whether the start went ahead without the first bucket of a set.
func isDeferred(set objstore.Set) bool {
	if len(set) == 0 {
		return false
	}
	a, is := awayOf(set.First())
	return is && a.primary
}

// verifyReplicas checks the buckets that responded in the classes whose primary is deferred.
func (n *Node) verifyReplicas(ctx context.Context) error {
	for class, set := range n.Classes {
		for _, store := range set {
			if _, away := awayOf(store); !away && isDeferred(set) {
				if err := check.Verify(ctx, n.Catalog, objstore.Classes{class: {store}}); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// failedDeferred returns why buckets that responded after the start cannot be used.
func (n *Node) failedDeferred() (errs error) {
	for _, a := range n.deferred {
		if err := a.unmet(); !errors.Is(err, witness.ErrUnchecked) {
			errs = errors.Join(errs, err)
		}
	}
	return errs
}
