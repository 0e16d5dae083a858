package bucketmove

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const migratedSuffix = ".migrated"

// Directory moves a stopped deployment's directory bucket to the empty store at target.
//
// At no time can both buckets be used. The directory is renamed first, which also cuts off any
// process that still runs, and the deployment ID object is copied last. Calling it again resumes.
// c.Check, which must be set, is applied to the target.
func Directory(ctx context.Context, c node.Config, target string, o Options) (m Result, err error) {
	dir, err := directoryBucket(&c)
	if err != nil {
		return m, err
	}
	m.Previous = dir + migratedSuffix
	if !node.IsRemoteStore(target) {
		return m, node.Usagef("--to %q: use an s3://, minio://, azblob:// or gs:// URL, or add --live to move to a directory", objstore.Shown(target))
	}
	if err := refuseInsideBackup(ctx, target); err != nil {
		return m, err
	}
	to, err := openTarget(ctx, c, target, node.ModeWrite)
	if err != nil {
		return m, err
	}
	defer func() { err = errors.Join(err, to.Close()) }()
	_, current := os.Stat(dir)
	if _, renamed := os.Stat(m.Previous); current == nil || renamed != nil {
		if err := retireDirectory(ctx, c, dir, to); err != nil {
			return m, err
		}
	} else if err := checkResume(ctx, c, m.Previous, to); err != nil {
		return m, err
	}
	if err := copyDirectory(ctx, c, &m, to, o); err != nil {
		return m, fmt.Errorf("%w; the old bucket is unchanged in %s: fix the cause and run the command again", err, m.Previous)
	}
	return m, supersede(ctx, c, m.Previous, target)
}

// withBucket opens the deployment with another first standard bucket, and calls use.
func withBucket(ctx context.Context, c node.Config, bucket string, m node.Mode, use func(*node.Node) error) error {
	c.Check, c.Stores = nil, StoresAfter(c.Stores, bucket)
	c.KeepLevel = true // a migration would write to the new bucket, and so outdate the old one
	n, err := node.Open(ctx, c, m)
	if err != nil {
		return err
	}
	return errors.Join(use(n), n.Close())
}

func directoryURL(dir string) string { return (&url.URL{Scheme: "file", Path: dir}).String() }

// checkResume checks the renamed directory, unless the target is a complete copy already.
func checkResume(ctx context.Context, c node.Config, previous string, to *objstore.Store) error {
	if _, err := to.Head(ctx, segment.StampKey()); !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	return withBucket(ctx, c, directoryURL(previous), node.ModeRead, func(n *node.Node) error { return checkSource(ctx, n) })
}

// supersede advances the witness in the new bucket only. The old directory then lags by one mark,
// so it stays usable until the new bucket is written to, and is refused afterwards. See RefuseOutdated.
func supersede(ctx context.Context, c node.Config, previous, target string) (err error) {
	var old node.Node
	defer func() { err = errors.Join(err, old.Close()) }()
	if err := old.OpenBuckets(ctx, []node.ClassSpec{{Class: string(segment.ClassStandard), URLs: []string{directoryURL(previous)}}}, node.ModeRead); err != nil {
		return err
	}
	copied, err := witness.Read(ctx, old.Classes)
	if err != nil {
		return err
	}
	return withBucket(ctx, c, target, node.ModeWrite, func(n *node.Node) error {
		if err := n.RefuseOutdated(ctx); err != nil {
			return err
		}
		if current, err := witness.Read(ctx, n.Classes); err != nil || current != copied {
			return err
		}
		return witness.New(n.Direct, n.Classes).Advance(ctx)
	})
}

func directoryBucket(c *node.Config) (string, error) {
	if err := c.Complete(); err != nil {
		return "", err
	}
	specs, err := node.ParseStores(c.Stores)
	if err != nil {
		return "", err
	}
	for _, spec := range specs {
		if u, err := url.Parse(spec.URLs[0]); err == nil && u.Scheme == "file" && spec.Class == string(segment.ClassStandard) {
			return filepath.Clean(u.Path), nil
		}
	}
	return "", node.Usagef("--store: the first standard bucket must be a file:// directory; pass the new bucket as --to, and add --live to move from another store")
}

// retireDirectory renames the bucket's directory if it is current, no writer runs and the target is empty.
func retireDirectory(ctx context.Context, c node.Config, dir string, to *objstore.Store) (err error) {
	source := c
	source.Check = nil
	n, err := node.Open(ctx, source, node.ModeRead)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.Close()) }()
	if err := refuseLeased(ctx, n.Catalog); err != nil {
		return err
	}
	if err := requireEmpty(ctx, to); err != nil {
		return err
	}
	if err := checkSource(ctx, n); err != nil {
		return err
	}
	if err := os.Rename(dir, dir+migratedSuffix); err != nil {
		return fmt.Errorf("%w; move or mount the directory there yourself, and run the command again", err)
	}
	parent, err := os.Open(filepath.Dir(dir))
	if err != nil {
		return err
	}
	return errors.Join(parent.Sync(), parent.Close())
}

// copyDirectory copies the renamed directory, and compares the objects that an earlier run copied.
func copyDirectory(ctx context.Context, c node.Config, m *Result, to *objstore.Store, o Options) (err error) {
	from, err := openStore(ctx, directoryURL(m.Previous), node.ModeRead)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, from.Close()) }()
	stamp, err := from.Head(ctx, segment.StampKey())
	if err != nil {
		return err
	}
	copier, meter := o.copier()
	transfer := func(ctx context.Context, object objstore.Info, exists bool) (err error) {
		job := objcopy.Job{From: from, To: to, Source: object}
		if exists {
			err = copier.Compare(ctx, job)
			meter.Advance(1, object.Size)
		} else {
			_, err = copier.Copy(ctx, job)
		}
		if errors.Is(err, objcopy.ErrDiffers) {
			return fmt.Errorf("%w: %s in %s differs from the original; pass an empty bucket or prefix as --to", check.ErrNotMine, object.Key, to.Name())
		}
		return err
	}
	switch _, err := to.Head(ctx, stamp.Key); {
	case err == nil:
		// The target may be in use already. Copying again would bring back deleted objects.
		return transfer(ctx, stamp, true)
	case !errors.Is(err, objstore.ErrNotFound):
		return err
	}
	source, copied, err := listBoth(ctx, from, to, o.Concurrency)
	if err != nil {
		return err
	}
	for key := range copied {
		if _, ours := source[key]; !ours {
			return notEmpty(to, key)
		}
	}
	m.Objects, m.Bytes = int64(len(source)), source.bytes()
	meter.Start(m.Objects, m.Bytes)
	delete(source, stamp.Key)
	err = objcopy.Each(ctx, o.Concurrency, slices.Values(source.keys()), func(ctx context.Context, key string) error {
		_, exists := copied[key]
		return transfer(ctx, objstore.Info{Key: key, Size: source[key].size}, exists)
	})
	if err != nil {
		return err
	}
	err = withBucket(ctx, c, directoryURL(m.Previous), node.ModeRead, func(n *node.Node) error {
		return checkComplete(ctx, n.Direct, from, to, o.Concurrency)
	})
	if err != nil {
		return err
	}
	return transfer(ctx, stamp, false)
}
