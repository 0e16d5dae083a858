package node

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/postgres"
	"github.com/strandline/strandline/catalog/sqlite"
	"github.com/strandline/strandline/internal/base/private"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// OpenWithoutCatalog opens only the buckets of a deployment.
func OpenWithoutCatalog(ctx context.Context, c Config, m Mode) (*Node, error) {
	if len(c.Stores) == 0 {
		if err := c.Complete(); err != nil {
			return nil, err
		}
		if err := c.layout(m); err != nil {
			return nil, err
		}
	}
	specs, err := ParseStores(c.Stores)
	if err != nil {
		return nil, err
	}
	n := &Node{Dir: c.Dir, Logger: c.Logger, Credentials: c.Credentials}
	if err := n.OpenBuckets(ctx, specs, m); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// Rebuilt is the result of Rebuild.
type Rebuilt struct {
	*rebuild.Report
	// KeptAs is the file or PostgreSQL schema that now holds the replaced catalog, if there was one.
	KeptAs string `json:"previous_catalog,omitempty"`
	// KeptUnfinished means that an interrupted rebuild had created that catalog.
	KeptUnfinished bool `json:"previous_catalog_unfinished,omitempty"`
}

// Rebuild replaces the catalog of c with one built from its buckets. It takes DryRun, Wait and
// Progress from o, and Classes if the caller has already opened the buckets.
func Rebuild(ctx context.Context, c Config, o rebuild.Options) (out Rebuilt, err error) {
	mode := ModeWrite
	if o.DryRun {
		mode = ModeRead
	}
	n := &Node{Classes: o.Classes}
	if o.Classes == nil {
		n, err = OpenWithoutCatalog(ctx, c, mode)
		if err != nil {
			return out, err
		}
	}
	defer func() { err = errors.Join(err, n.Close()) }()
	// A dry run needs no catalog.
	if err := c.Complete(); err != nil && !o.DryRun {
		return out, err
	}
	if c.Catalog != "" {
		if o.Previous, err = c.openPrevious(ctx, o.DryRun); err != nil {
			return out, err
		}
	}
	if o.Previous != nil {
		n.OnClose(o.Previous.Close)
	}
	if !o.DryRun {
		if err := c.checkTarget(ctx, n.Classes); err != nil {
			return out, err
		}
		if err := c.checkBeforeRebuild(ctx, o.Previous, n.Classes); err != nil {
			return out, err
		}
	}
	unfinished := leftByRebuild(ctx, o.Previous, n.Classes)
	o.Classes, o.Now, o.NewID = n.Classes, time.Now, uuid.New
	o.DrainPrevious, o.CanMirror = c.drainMirror, IsPostgres(c.Catalog)
	o.Create = func(ctx context.Context) (cat catalog.Catalog, err error) {
		if o.Previous != nil {
			_ = o.Previous.Close() // it was only read, and may be corrupt
		}
		if out.KeptAs, err = c.keepCatalog(ctx); err != nil {
			return nil, err
		}
		out.KeptUnfinished = unfinished && out.KeptAs != ""
		if cat, err = c.OpenCatalog(ctx, ModeCreate); err == nil {
			n.OnClose(cat.Close)
		}
		return cat, err
	}
	out.Report, err = rebuild.Run(ctx, o)
	if err != nil && out.KeptAs != "" && !out.KeptUnfinished {
		err = fmt.Errorf("%w (the previous catalog is now %s)", err, out.KeptAs)
	}
	return out, err
}

// drainMirror opens the catalog for the one change that a rebuild makes to it.
func (c *Config) drainMirror(ctx context.Context) error {
	cat, err := c.OpenCatalog(ctx, ModeWrite)
	if err != nil {
		return err
	}
	return errors.Join(cat.Mirror().Drain(ctx), cat.Close())
}

// checkBeforeRebuild finds the obstacles that would otherwise end a rebuild after it has stopped
// the deployment.
func (c *Config) checkBeforeRebuild(ctx context.Context, previous catalog.Catalog, classes objstore.Classes) (err error) {
	if previous != nil {
		epochs, _ := previous.Topologies(ctx) // a deployment whose catalog is unreadable is down already
		for _, t := range epochs {
			if _, err := classes.Set(string(t.Class)); err != nil {
				return fmt.Errorf("the rebuild has not started: epoch %d: %w (if that bucket is lost, give an empty one)", t.Epoch, err)
			}
		}
	}
	if IsPostgres(c.Catalog) {
		err = postgres.CheckReplace(ctx, postgres.Options{DSN: c.Catalog, Schema: c.CatalogSchema})
	} else {
		err = checkWritable(c.sqlitePath())
	}
	if err != nil {
		return fmt.Errorf("the rebuild has not started, because it could not create the catalog %s: %w", ShownCatalog(c.Catalog), err)
	}
	if c.Check == nil {
		return nil
	}
	return c.Check.untilConclusive(ctx, classes, c.use)
}

// checkWritable creates and deletes a file whose name is as long as the longest that a rebuild uses.
func checkWritable(catalogPath string) error {
	f, err := os.CreateTemp(filepath.Dir(catalogPath), filepath.Base(catalogPath)+".rebuild-permission-check-file-*")
	if err != nil {
		return fmt.Errorf("%w; make the directory writable, or choose another --catalog", err)
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// rebuilding returns the first bucket's deployment ID object if a rebuild has not finished.
func rebuilding(ctx context.Context, classes objstore.Classes) (segment.Stamp, bool) {
	stamp, _, _, err := check.Stamp(ctx, classes[string(segment.ClassStandard)].First())
	return stamp, err == nil && stamp.Rebuilding != ""
}

// leftByRebuild reports whether an interrupted rebuild created cat, which may be nil.
func leftByRebuild(ctx context.Context, cat catalog.Catalog, classes objstore.Classes) bool {
	if cat == nil {
		return false
	}
	stamp, interrupted := rebuilding(ctx, classes)
	if !interrupted {
		return false
	}
	epochs, err := cat.Topologies(ctx)
	if err != nil {
		return false
	}
	generation, _ := catalog.Generation(ctx, cat) // 0 for a catalog without state
	return generation == stamp.Generation || !slices.ContainsFunc(epochs, func(t catalog.Topology) bool {
		return t.State == catalog.TopologyOpen || t.State == catalog.TopologyClosing
	})
}

// rebuildProbe bounds the bucket request that only improves an error message.
const rebuildProbe = 2 * time.Second

// explainMissing replaces the error for a missing or empty catalog if a rebuild has not finished.
func (c *Config) explainMissing(ctx context.Context, missing error) error {
	ctx, cancel := context.WithTimeout(ctx, rebuildProbe)
	defer cancel()
	n, err := OpenWithoutCatalog(ctx, *c, ModeRead)
	if err != nil {
		return missing
	}
	if _, interrupted := rebuilding(ctx, n.Classes); interrupted {
		missing = witness.Rebuilding(n.Classes[string(segment.ClassStandard)].First().Name())
	}
	return errors.Join(missing, n.Close())
}

// openPrevious opens the catalog that is to be replaced. It returns nil if that is missing or
// corrupt, and an error if a new one could not be created there either.
func (c *Config) openPrevious(ctx context.Context, dryRun bool) (catalog.Catalog, error) {
	cat, err := c.OpenCatalog(ctx, ModeRead)
	var usage *UsageError
	switch missing := errors.Is(err, check.ErrNoDeployment); {
	case err == nil || errors.As(err, &usage):
		return cat, err
	case missing && c.Dir != "" && IsPostgres(c.Catalog): // a move from SQLite
		embedded := Config{Dir: c.Dir}
		if err := embedded.Complete(); err != nil {
			return nil, err
		}
		return embedded.openPrevious(ctx, true)
	case dryRun:
		return nil, context.Cause(ctx)
	case !IsPostgres(c.Catalog):
		return nil, os.MkdirAll(filepath.Dir(c.sqlitePath()), private.DirMode)
	case missing || errors.Is(err, catalog.ErrCorrupt):
		return nil, context.Cause(ctx)
	}
	return nil, err
}

// sqlitePath requires a URL that OpenCatalog has accepted.
func (c *Config) sqlitePath() string {
	u, _ := url.Parse(c.Catalog)
	return u.Path
}

// keptFileInfix is between the name of a SQLite catalog that a rebuild replaced, and the time.
const keptFileInfix = ".before-rebuild-"

// keepCatalog renames an existing catalog and returns its new name.
func (c *Config) keepCatalog(ctx context.Context) (name string, err error) {
	at := strings.Replace(time.Now().UTC().Format("20060102_150405.000"), ".", "_", 1)
	var found bool
	if IsPostgres(c.Catalog) {
		name = keptSchemaPrefix + at
		found, err = postgres.Rename(ctx, postgres.Options{DSN: c.Catalog, Schema: c.CatalogSchema}, name)
	} else {
		name = c.sqlitePath() + keptFileInfix + at
		found, err = sqlite.Rename(c.sqlitePath(), name)
	}
	if !found {
		name = ""
	}
	return name, err
}
