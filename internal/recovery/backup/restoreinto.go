package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/bucket/footercache"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/objstore"
)

// footerCacheBytes is small because the temporary directory can be in memory.
const footerCacheBytes = 256 << 20

// RestoreInto restores into the buckets and the catalog of a configuration.
func (d *Destination) RestoreInto(ctx context.Context, cfg node.Config, req RestoreRequest) (_ *Restored, err error) {
	if err := cfg.Complete(); err != nil {
		return nil, err
	}
	cfg.Dir = "" // or the rebuild would also read a SQLite catalog there
	n, err := node.OpenWithoutCatalog(ctx, cfg, node.ModeCreate)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, n.Close()) }()
	if err := d.refuseOverlappingTarget(n.Classes); err != nil {
		return nil, err
	}
	return d.restoreIntoBuckets(ctx, cfg, n.Classes, req)
}

// cacheFooters spares the rebuild a GET for each object that was copied. A restore also works without a temporary directory.
func cacheFooters(buckets objstore.Classes) (_ objstore.Classes, release func()) {
	cache, err := footercache.Open(footerCacheBytes)
	if err != nil {
		return buckets, func() {}
	}
	release = func() { _ = cache.Close() } // its contents are discarded
	cached, err := cache.Wrap(buckets, memlimit.Current().Store())
	if err != nil {
		return buckets, release
	}
	return cached, release
}

func (d *Destination) restoreIntoBuckets(ctx context.Context, cfg node.Config, buckets objstore.Classes, req RestoreRequest) (*Restored, error) {
	cached, release := cacheFooters(buckets)
	defer release()
	var rebuilt node.Rebuilt
	target := RestoreTarget{
		Classes: cached, NewID: uuid.New,
		WithCatalog: func(ctx context.Context, use func(catalog.Catalog) error) error {
			return withCatalog(ctx, &cfg, node.ModeRead, use)
		},
		WithWritableCatalog: func(ctx context.Context, use func(catalog.Catalog) error) error {
			return withCatalog(ctx, &cfg, node.ModeWrite, use)
		},
		RefuseLive: func(ctx context.Context, cat catalog.Catalog) error {
			return rebuild.RefuseLiveCatalog(ctx, rebuild.Options{Previous: cat, Wait: wakeup.Sleep, Probes: node.LiveProbes(), Progress: req.Progress})
		},
		Rebuild: func(ctx context.Context) (_ *rebuild.Report, err error) {
			rebuilt, err = node.Rebuild(ctx, cfg, rebuild.Options{Classes: cached, Progress: req.Progress, Concurrency: req.Concurrency})
			if err != nil {
				return nil, err
			}
			return rebuilt.Report, wakeup.Sleep(ctx, rebuild.UntilEpochIsPast(rebuilt.Epoch, time.Now()))
		},
	}
	if checkBuckets := cfg.Check; checkBuckets != nil {
		target.CheckBuckets = func(ctx context.Context) error { return checkBuckets.CheckNew(ctx, buckets) }
		cfg.Check = nil // the rebuild need not repeat it
	}
	restored, err := d.Restore(ctx, target, req)
	if err != nil {
		return nil, err
	}
	restored.KeptAs = rebuilt.KeptAs
	return restored, nil
}

func withCatalog(ctx context.Context, cfg *node.Config, mode node.Mode, use func(catalog.Catalog) error) error {
	cat, err := cfg.OpenCatalog(ctx, mode)
	if errors.Is(err, check.ErrNoDeployment) {
		return use(nil)
	}
	if err != nil {
		return err
	}
	return errors.Join(use(cat), cat.Close())
}

// refuseOverlappingTarget keeps the target's buckets apart from the backup and from each other.
func (d *Destination) refuseOverlappingTarget(classes objstore.Classes) error {
	earlier := []*objstore.Store{d.Store}
	for _, set := range classes {
		for _, store := range set {
			for _, other := range earlier {
				if a, b := store.Name(), other.Name(); locate(a) == locate(b) || isBelow(a, b) || isBelow(b, a) {
					return fmt.Errorf("%w: %s overlaps %s; choose a separate prefix for --store, or another --dir", ErrTargetInUse, store.Name(), other.Name())
				}
			}
			earlier = append(earlier, store)
		}
	}
	return nil
}
