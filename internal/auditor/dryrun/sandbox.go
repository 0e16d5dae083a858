package dryrun

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/strandline/strandline/internal/bucket/overlay"
	"github.com/strandline/strandline/internal/node"
)

// sandbox is a private copy of a deployment.
type sandbox struct {
	node    *node.Node
	catalog *scratchCatalog
	buckets *buckets
	closers []func() error
}

// open must be followed by close, even if it fails.
func (s *sandbox) open(ctx context.Context, live *node.Node) error {
	clock, err := databaseClock(ctx, live)
	if err != nil {
		return err
	}
	dir, err := node.NewTempDir()
	if err != nil {
		return err
	}
	s.closers = append(s.closers, dir.Close)
	spool, err := openSpool(dir.Path)
	if err != nil {
		return err
	}
	s.closers = append(s.closers, spool.Close)

	// The buckets come first: a catalog that is older than their witness or heads counts as stale.
	later := &laterObjects{}
	s.buckets, err = overlayBuckets(ctx, live, spool, overlay.Options{Clock: clock, Hidden: later.contains})
	if err != nil {
		return err
	}
	s.catalog, err = openScratchCatalog(ctx, dir.CatalogPath(), clock)
	if err != nil {
		return err
	}
	s.closers = append(s.closers, s.catalog.Close)
	if err := s.catalog.fill(ctx, live.Direct, s.buckets.classes); err != nil {
		return fmt.Errorf("copy the catalog to %s: %w", dir.Path, err)
	}
	if err := later.load(ctx, s.catalog); err != nil {
		return err
	}
	s.node, err = live.StandIn(ctx, s.catalog, s.buckets.classes)
	if err != nil {
		return err
	}
	s.closers = append(s.closers, s.node.Close)
	return nil
}

func (s *sandbox) close() (err error) {
	for _, release := range slices.Backward(s.closers) {
		err = errors.Join(err, release())
	}
	return err
}

// databaseClock follows the clock by which the real run would judge ages.
func databaseClock(ctx context.Context, live *node.Node) (func() time.Time, error) {
	local := live.Now
	if local == nil {
		local = time.Now
	}
	database, err := live.Direct.Now(ctx)
	start := local()
	return func() time.Time { return database.Add(local().Sub(start)) }, err
}

// openSpool leaves half of the free space, because a writer may share the disk.
func openSpool(dir string) (*overlay.Spool, error) {
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return nil, fmt.Errorf("check the free space of %s: %w", dir, err)
	}
	return overlay.OpenSpool(dir, int64(disk.Bavail*uint64(disk.Bsize)/2))
}
