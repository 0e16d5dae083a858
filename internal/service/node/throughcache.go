package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/check"
	"github.com/strandline/strandline/internal/service/objcache"
	"github.com/strandline/strandline/internal/service/objcache/wire"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Immutable keys are created once and never used again: what a cache may hold.
func Immutable(key string) bool {
	k, err := segment.ParseKey(key)
	if err != nil {
		return false
	}
	switch k.Kind {
	case segment.KeySlot, segment.KeyStream, segment.KeyPack:
		return true
	default:
		return false
	}
}

// useCache puts the cache before a tier's buckets: its duties only delete through it and see
// the bucket itself; cold reads may be answered by it.
func (n *Node) useCache(ctx context.Context, cfg objcache.Config) (err error) {
	if len(cfg.Instances) == 0 {
		return nil
	}
	cfg.Cacheable = Immutable
	duties, reads := objstore.Classes{}, objstore.Classes{}
	for class, set := range n.Classes {
		for _, store := range set {
			// One that is away has its name in its stamp: until it is met, nothing of it is cached.
			if cfg.Bucket = ""; !isAway(store) {
				if cfg.Bucket, err = BucketID(ctx, store, class, len(set) == 1); err != nil {
					return err
				}
			}
			for _, side := range []struct {
				reads bool
				into  objstore.Classes
			}{{false, duties}, {true, reads}} {
				cfg.Reads = side.reads
				wrapped, err := n.cachedStore(store, cfg)
				if err != nil {
					return err
				}
				if cfg.Bucket == "" {
					if err := cachedOnceMet(ctx, store, wrapped, class, len(set) == 1); err != nil {
						return err
					}
				}
				side.into[class] = append(side.into[class], wrapped)
			}
		}
	}
	n.Classes, n.Reads = duties, reads
	return nil
}

// cachedStore is a Store around the same driver, through the cache. The tier closes it before
// the driver.
func (n *Node) cachedStore(inner *objstore.Store, cfg objcache.Config) (*objstore.Store, error) {
	driver := objcache.Wrap(unclosed{inner.Driver()}, cfg)
	store, err := objstore.New(driver, storeConfig(inner.Driver()))
	if err != nil {
		return nil, errors.Join(err, driver.Close())
	}
	store.Narrow(inner.Capabilities())
	n.OnClose(func() error {
		err := store.Close()
		if s := driver.Stats(); cfg.Logger != nil && s != (objcache.Stats{}) {
			cfg.Logger.Info("through the object cache", "store", store.Name(), "reads", cfg.Reads, "stats", s)
		}
		return err
	})
	return store, nil
}

// cachedOnceMet lets the keys of a bucket that is away go through the cache once it is met.
func cachedOnceMet(ctx context.Context, inner, wrapped *objstore.Store, class string, alone bool) error {
	a, is := awayOf(inner)
	if !is {
		return nil
	}
	driver, _ := wrapped.Driver().(*objcache.Driver) // cachedStore made it
	return a.onceMet(ctx, func(ctx context.Context, d objstore.Driver, can objstore.Capabilities) error {
		plain, err := objstore.New(d, objstore.Config{Attempts: 1}) // not through away, which is not met yet
		if err != nil {
			return err
		}
		bucket, err := BucketID(ctx, plain, class, alone)
		if err != nil {
			return err
		}
		wrapped.Narrow(can)
		driver.Know(bucket)
		return nil
	})
}

// unclosed is a driver that another Store closes.
type unclosed struct{ objstore.Driver }

func (unclosed) Close() error { return nil }

// BucketID is what an instance and its clients call a bucket.
func BucketID(ctx context.Context, store *objstore.Store, class string, alone bool) (string, error) {
	stamp, put, found, err := check.Stamp(ctx, store)
	switch {
	case err != nil:
		return "", err
	case !found:
		return "", fmt.Errorf("%w: %s has no deployment ID object; start a writer first, or check --store", check.ErrNoDeployment, store.Name())
	case string(stamp.Class) != class:
		return "", fmt.Errorf("the deployment ID object of %s: %w: it serves class %q, but is given as %q; check --store", store.Name(), check.ErrNotMine, stamp.Class, class)
	}
	return wire.Bucket(stamp.Deployment.String(), class, put, store.Name(), alone), nil
}
