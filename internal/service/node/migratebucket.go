package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/check"
	"github.com/strandline/strandline/internal/state/witness"
	"github.com/strandline/strandline/internal/storage/relayobject"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/fsstore"
	"github.com/strandline/strandline/segment"
)

const (
	migratedSuffix = ".migrated"
	migrateWorkers = 8
	migratePiece   = 8 << 20
)

// Migration is the result of MigrateBucket.
type Migration struct {
	Objects int64 `json:"objects"`
	Bytes   int64 `json:"bytes"`
	// Previous is the old bucket's directory, which is no longer needed.
	Previous string `json:"previous"`
}

// MigrateBucket moves a stopped deployment's directory bucket to the empty store at target.
//
// At no time can both buckets be used. The directory is renamed first, which also cuts off any
// process that still runs, and the deployment ID object is copied last. Calling it again resumes.
// c.Check, which must be set, is applied to the target.
func MigrateBucket(ctx context.Context, c Config, target string) (m Migration, err error) {
	dir, err := c.directoryBucket()
	if err != nil {
		return m, err
	}
	m.Previous = dir + migratedSuffix
	if !strings.HasPrefix(target, "s3://") && !strings.HasPrefix(target, "minio://") {
		return m, Usagef("--to %q: use an s3:// or minio:// URL", objstore.Shown(target))
	}
	driver, err := OpenDriver(ctx, target, ModeWrite)
	if err != nil {
		return m, err
	}
	defer func() { err = errors.Join(err, driver.Close()) }()
	to, err := objstore.New(driver, objstore.Config{Concurrency: 1})
	if err != nil {
		return m, err
	}
	if err := c.Check(ctx, objstore.Classes{string(segment.ClassStandard): {to}}, c.onVersioned); err != nil {
		return m, err
	}
	_, current := os.Stat(dir)
	if _, renamed := os.Stat(m.Previous); current == nil || renamed != nil {
		if err := c.retireDirectory(ctx, dir, to); err != nil {
			return m, err
		}
	} else if err := c.checkResume(ctx, m.Previous, to); err != nil {
		return m, err
	}
	if err := m.copyAll(ctx, to); err != nil {
		return m, fmt.Errorf("%w; the old bucket is unchanged in %s: fix the cause and run the command again", err, m.Previous)
	}
	return m, c.supersede(ctx, m.Previous, target)
}

// withBucket opens the deployment with another first standard bucket, and calls use.
func (c *Config) withBucket(ctx context.Context, bucket string, m Mode, use func(*Node) error) error {
	specs, err := ParseStores(c.Stores)
	if err != nil {
		return err
	}
	other := *c
	other.Check, other.Stores = nil, slices.Clone(c.Stores)
	for i, spec := range specs {
		if spec.Class == string(segment.ClassStandard) {
			spec.URLs[0] = bucket
			other.Stores[i] = spec.Class + "=" + strings.Join(spec.URLs, ",")
		}
	}
	n, err := Open(ctx, other, m)
	if err != nil {
		return err
	}
	return errors.Join(use(n), n.Close())
}

func directoryURL(dir string) string { return (&url.URL{Scheme: "file", Path: dir}).String() }

// checkResume checks the renamed directory, unless the target is a complete copy already.
func (c *Config) checkResume(ctx context.Context, previous string, to *objstore.Store) error {
	if _, err := to.Head(ctx, segment.StampKey()); !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	return c.withBucket(ctx, directoryURL(previous), ModeRead, func(n *Node) error { return n.checkSource(ctx) })
}

// checkSource refuses a bucket that is outdated or lacks objects that hold live rows. Corrupt
// objects are left to the copy, which reads every byte.
func (n *Node) checkSource(ctx context.Context) error {
	if err := n.refuseOutdated(ctx); err != nil {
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
			return fmt.Errorf("%w: %s lacks %s, which the catalog references; if the deployment has moved already, keep using that bucket as --store; "+
				"otherwise run strandline fsck and repair the damage first (see docs/recovery.md)", check.ErrNotMine, source.Name(), d.Key)
		}
	}
	return nil
}

// supersede advances the witness in the new bucket only. The old directory then lags by one mark,
// so it stays usable until the new bucket is written to, and is refused afterwards. See outdated.
func (c *Config) supersede(ctx context.Context, previous, target string) (err error) {
	var old Node
	defer func() { err = errors.Join(err, old.Close()) }()
	if err := old.OpenBuckets(ctx, []ClassSpec{{string(segment.ClassStandard), []string{directoryURL(previous)}}}, ModeRead); err != nil {
		return err
	}
	copied, err := witness.Read(ctx, old.Classes)
	if err != nil {
		return err
	}
	return c.withBucket(ctx, target, ModeWrite, func(n *Node) error {
		if err := n.refuseOutdated(ctx); err != nil {
			return err
		}
		if current, err := witness.Read(ctx, n.Classes); err != nil || current != copied {
			return err
		}
		return witness.New(n.Direct, n.Classes).Advance(ctx)
	})
}

func (c *Config) directoryBucket() (string, error) {
	if err := c.Complete(); err != nil {
		return "", err
	}
	specs, err := ParseStores(c.Stores)
	if err != nil {
		return "", err
	}
	for _, spec := range specs {
		if u, err := url.Parse(spec.URLs[0]); err == nil && u.Scheme == "file" && spec.Class == string(segment.ClassStandard) {
			return filepath.Clean(u.Path), nil
		}
	}
	return "", Usagef("--store: the first standard bucket must be a file:// directory; pass the new bucket as --to")
}

// retireDirectory renames the bucket's directory if it is current, no writer runs and the target is empty.
func (c *Config) retireDirectory(ctx context.Context, dir string, to *objstore.Store) (err error) {
	source := *c
	source.Check = nil
	n, err := Open(ctx, source, ModeRead)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.Close()) }()
	chains, err := n.Catalog.Chains(ctx)
	if err != nil {
		return err
	}
	now, err := n.Catalog.Now(ctx)
	if err != nil {
		return err
	}
	for _, row := range chains {
		if !row.Closed && now.Before(row.LeaseEnd) {
			return fmt.Errorf("%w: the writer at %s holds shard %d; stop it first; if it crashed, start and stop it once, which also publishes its rows, or wait until %s",
				localtier.ErrHeld, row.Address, row.Shard, row.LeaseEnd.Format(time.RFC3339))
		}
	}
	if err := eachObject(ctx, to, func(o objstore.Info) error { return notEmpty(to, o.Key) }); err != nil {
		return err
	}
	if err := n.checkSource(ctx); err != nil {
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

func notEmpty(to *objstore.Store, key string) error {
	return fmt.Errorf("%w: %s already holds %s; pass an empty bucket or prefix as --to", check.ErrNotMine, to.Name(), key)
}

// eachObject visits everything but relay objects and the temporary objects of bucket checks.
func eachObject(ctx context.Context, store *objstore.Store, visit func(objstore.Info) error) error {
	for o, err := range relayobject.Skip(store.List(ctx, "", "")) {
		if err == nil && !strings.HasPrefix(o.Key, segment.DoctorPrefix) {
			err = visit(o)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *Migration) copyAll(ctx context.Context, to *objstore.Store) error {
	driver, err := fsstore.Open(m.Previous, fsstore.Options{})
	if err != nil {
		return err
	}
	from, err := objstore.New(driver, objstore.Config{})
	if err != nil {
		return err
	}
	switch _, err := to.Head(ctx, segment.StampKey()); {
	case err == nil:
		// The target may be in use already. Copying again would bring back deleted objects.
		return copyVerified(ctx, from, to, segment.StampKey())
	case !errors.Is(err, objstore.ErrNotFound):
		return err
	}
	err = eachObject(ctx, to, func(o objstore.Info) error {
		if _, err := from.Head(ctx, o.Key); err != nil {
			return errors.Join(notEmpty(to, o.Key), err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	copies, copying := errgroup.WithContext(ctx)
	copies.SetLimit(migrateWorkers)
	err = eachObject(ctx, from, func(o objstore.Info) error {
		m.Objects, m.Bytes = m.Objects+1, m.Bytes+o.Size
		if o.Key != segment.StampKey() {
			copies.Go(func() error { return copyVerified(copying, from, to, o.Key) })
		}
		return copying.Err()
	})
	if err = cmp.Or(copies.Wait(), err); err != nil {
		return err
	}
	return copyVerified(ctx, from, to, segment.StampKey())
}

// copyVerified copies an object unless the target has it, and compares every byte either way.
func copyVerified(ctx context.Context, from, to *objstore.Store, key string) error {
	info, err := from.Head(ctx, key)
	if err != nil {
		return err
	}
	copied, err := to.Head(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		copied, err = copyObject(ctx, from, to, info)
	}
	if err != nil {
		return err
	}
	differs := fmt.Errorf("%w: %s in %s differs from the original; pass an empty bucket or prefix as --to", check.ErrNotMine, key, to.Name())
	if copied.Size != info.Size {
		return differs
	}
	return eachPiece(ctx, from, info, func(offset int64, want []byte) error {
		got, _, err := to.ReadRange(ctx, key, offset, int64(len(want)))
		if err == nil && !bytes.Equal(got, want) {
			return differs
		}
		return err
	})
}

func copyObject(ctx context.Context, from, to *objstore.Store, info objstore.Info) (objstore.Info, error) {
	meta := maps.Clone(info.Meta)
	delete(meta, objstore.MetaNonce)
	w := to.NewWriter(ctx, info.Key, objstore.UploadOptions{Meta: meta})
	err := eachPiece(ctx, from, info, func(_ int64, piece []byte) error {
		_, err := w.Write(piece)
		return err
	})
	if err != nil {
		return objstore.Info{}, errors.Join(err, w.Abort())
	}
	return w.Commit()
}

func eachPiece(ctx context.Context, store *objstore.Store, info objstore.Info, visit func(offset int64, piece []byte) error) error {
	for offset := int64(0); offset < info.Size; offset += migratePiece {
		piece, _, err := store.ReadRange(ctx, info.Key, offset, min(migratePiece, info.Size-offset))
		if err == nil {
			err = visit(offset, piece)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
