package node

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/recovery/check"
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

// CacheFunc puts the object cache in front of a driver. Unless reads is set, only deletes go through it.
// The command supplies it, so that the embedded library does not link the cache's client.
type CacheFunc func(inner objstore.Driver, reads bool) CachedDriver

// CachedDriver is a driver that uses the object cache once it knows its BucketID.
type CachedDriver interface {
	objstore.Driver
	Know(bucket string)
	Uncached() objstore.Driver
	LogStats()
}

// useCache puts the cache before a tier's buckets: its duties only delete through it and see
// the bucket itself; cold reads may be answered by it.
func (n *Node) useCache(ctx context.Context, cache CacheFunc) (err error) {
	if cache == nil {
		return nil
	}
	duties, reads := objstore.Classes{}, objstore.Classes{}
	for class, set := range n.Classes {
		for _, store := range set {
			// One that is away has its name in its stamp: until it is met, nothing of it is cached.
			bucket := ""
			if !isAway(store) {
				if bucket, err = BucketID(ctx, store, class, len(set) == 1); err != nil {
					return err
				}
			}
			for _, side := range []struct {
				reads bool
				into  objstore.Classes
			}{{false, duties}, {true, reads}} {
				driver := cache(unclosed{store.Driver()}, side.reads)
				if bucket != "" {
					driver.Know(bucket)
				}
				wrapped, err := n.cachedStore(store, driver)
				if err != nil {
					return err
				}
				if bucket == "" {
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
func (n *Node) cachedStore(inner *objstore.Store, driver CachedDriver) (*objstore.Store, error) {
	store, err := objstore.New(driver, storeConfig(inner.Driver()))
	if err != nil {
		return nil, errors.Join(err, driver.Close())
	}
	store.Narrow(inner.Capabilities())
	n.OnClose(func() error {
		err := store.Close()
		driver.LogStats()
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
	driver, _ := wrapped.Driver().(CachedDriver) // cachedStore made it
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
	return bucketID(stamp.Deployment.String(), class, put, store.Name(), alone), nil
}

// bucketID names a bucket to an instance: by the stamp that stands in it and when that was
// put there, since each process may reach it by another URL. A copy of a deployment has the
// stamp, too, but put there later: its deletes must not come to the original's objects.
//
// Buckets of one set share a stamp, and a copied directory keeps its times; there the store's
// name is part of the identity, and has to be the same everywhere.
func bucketID(deployment, class string, stamped time.Time, name string, alone bool) string {
	id := deployment + "/" + class + "/" + strconv.FormatInt(stamped.Unix(), 10) // drivers agree on seconds
	if !alone || strings.HasPrefix(name, "file:") {
		id += "/" + name
	}
	return id
}
