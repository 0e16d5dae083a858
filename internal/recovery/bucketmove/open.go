package bucketmove

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func openStore(ctx context.Context, location string, mode node.Mode) (*objstore.Store, error) {
	driver, err := node.OpenDriver(ctx, location, mode)
	if err != nil {
		return nil, err
	}
	store, err := objstore.New(driver, objstore.Config{})
	if err != nil {
		return nil, errors.Join(err, driver.Close())
	}
	return store, nil
}

// openTarget opens the new bucket and applies c.Check to it.
func openTarget(ctx context.Context, c node.Config, target string, mode node.Mode) (*objstore.Store, error) {
	to, err := openStore(ctx, target, mode)
	if err != nil {
		return nil, fmt.Errorf("--to: %w", err)
	}
	if err := c.Check.CheckNew(ctx, asStandard(to)); err != nil {
		return nil, errors.Join(err, to.Close())
	}
	return to, nil
}

// refuseInsideBackup precedes the creation of the target. Whoever deletes or expires the backup would delete the deployment.
func refuseInsideBackup(ctx context.Context, target string) error {
	root, err := backup.FindEnclosing(ctx, target, backup.OwnerKey)
	if err != nil {
		return fmt.Errorf("--to: %w", err)
	}
	if root != "" {
		return node.Usagef("--to: %s is inside the backup %s; choose a location outside it", objstore.Shown(target), root)
	}
	return nil
}

func asStandard(store *objstore.Store) objstore.Classes {
	return objstore.Classes{string(segment.ClassStandard): {store}}
}

// withSource opens the catalog and the first standard bucket, even if a move has closed that bucket.
func withSource(ctx context.Context, c node.Config, use func(*move) error) (err error) {
	n, err := node.OpenWithoutCatalog(ctx, c, node.ModeWrite)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.Close()) }()
	if err := c.Complete(); err != nil {
		return err
	}
	cat, err := c.OpenCatalog(ctx, node.ModeRead)
	if err != nil {
		return err
	}
	n.OnClose(cat.Close)
	m, err := newMove(ctx, cat, n.Classes[string(segment.ClassStandard)].First())
	if err != nil {
		return err
	}
	return use(m)
}

// checkDeployment applies the checks of a start, and then checkSource.
func checkDeployment(ctx context.Context, c node.Config) error {
	c.Check = nil
	n, err := node.Open(ctx, c, node.ModeRead)
	if err != nil {
		return err
	}
	return errors.Join(checkSource(ctx, n), n.Close())
}

// checkSource refuses a bucket that is outdated, or lacks or does not list objects that hold live rows. Corrupt
// objects are left to the copy, which reads every byte.
func checkSource(ctx context.Context, n *node.Node) error {
	if err := n.RefuseOutdated(ctx); err != nil {
		return err
	}
	report, err := check.Fsck(ctx, n.Direct, n.Classes, check.Config{Sample: -1})
	if err != nil {
		return err
	}
	source := n.Classes[string(segment.ClassStandard)].First()
	for _, d := range report.Damage {
		if d.Key == "" || d.Bucket != source.Name() {
			continue
		}
		if _, err := source.Head(ctx, d.Key); errors.Is(err, objstore.ErrNotFound) {
			return lacksError(source, d.Key)
		}
	}
	for _, o := range report.Unlisted {
		if o.Bucket == source.Name() {
			return omitsError(source, report.UnlistedTotal, o.Key)
		}
	}
	return nil
}
