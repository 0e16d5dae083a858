package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"

	"github.com/strandline/strandline/internal/base/advice"
	"github.com/strandline/strandline/internal/base/private"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/objstore"
)

// Config locates a deployment.
type Config struct {
	// Dir holds the writer's segments. It also holds the bucket and the catalog unless Stores
	// and Catalog name others. If all three are empty, it is DefaultDir.
	Dir      string
	Stores   []string // each CLASS=URL[,URL…]
	Catalog  string   // see CatalogURLs
	MaxConns int      // limit on PostgreSQL connections
	// Credentials, if set, replace those of the environment for all Stores.
	Credentials Credentials
	// MaxConnsSet means that the user chose MaxConns. The default is lower behind a pooler.
	MaxConnsSet bool
	// CatalogSchema is the PostgreSQL schema; empty is the default.
	CatalogSchema string
	// CatalogSource is the variable or file that set Catalog, if the user did not type it. Only Rebuild uses it.
	CatalogSource string
	// SQLiteCacheBytes is the page cache of a SQLite catalog; 0 is the default.
	SQLiteCacheBytes int64
	// Check runs before anything is written to the buckets. It may be nil. See BucketCheck.
	Check CheckFunc
	// FirstCheck, if set, replaces Check when Open creates the deployment, and for a bucket that it adds.
	FirstCheck CheckFunc
	// OverlapCheck lets Open return once a bucket's settings are fit and it has accepted a write. Writes and
	// deletes wait for the rest of Check. The caller must call FinishChecks before it reports success.
	OverlapCheck bool
	// Cache may be nil.
	Cache CacheFunc
	// Patient lets a service that writes start while replica buckets are unreachable. With ModeCreate
	// and a Check, it also lets a writer restart without the buckets that its Dir last used.
	Patient bool
	Logger  *slog.Logger // may be nil
	// Stream, with ModeCold, is about to be read once. Open then sends the requests of its checks together.
	// A process that keeps reading must not set it; see prefetch.go.
	Stream string
	// AllShards is the same for a read of many streams.
	AllShards bool
	// Opening, if set, follows the progress of Open.
	Opening *Opening
	// KeepLevel opens an old deployment for writing without migrating it. The caller either
	// migrates it before its first write, or writes only what every release can read.
	KeepLevel bool

	use BucketUse // for Check
}

// Mode is how a tier is opened.
type Mode int

// The modes.
const (
	ModeRead   Mode = iota // reads only, nothing is made
	ModeCold               // likewise, and of a class with several buckets some may be away
	ModeWrite              // changes the catalog or the bucket; the deployment must stand
	ModeCreate             // founds the deployment if there is none
	ModeIndex              // like ModeRead, and a directory bucket is not even tidied
)

// Open opens catalog and stores and holds their stamps against each other (03 §0).
func Open(ctx context.Context, c Config, m Mode) (_ *Node, err error) {
	if err := c.Complete(); err != nil {
		return nil, c.withoutCatalog(err)
	}
	c.Opening = cmp.Or(c.Opening, &Opening{})
	n := &Node{opening: c.Opening, heap: memlimit.Current(), Dir: c.Dir, Classes: objstore.Classes{}, Logger: c.Logger, Credentials: c.Credentials}
	defer func() {
		if errors.Is(err, check.ErrNoDeployment) {
			err = c.explainMissing(ctx, err)
		}
		if err != nil {
			err = errors.Join(err, n.Close())
		}
	}()
	if err := c.layout(m); err != nil {
		return nil, err
	}
	specs, err := ParseStores(c.Stores)
	if err != nil {
		return nil, err
	}
	n.Layout = c.layoutOf(specs)
	if err := c.waiting(catalogResponse(c.Catalog), func() error {
		var err error
		n.Catalog, err = c.openCatalogFor(ctx, specs, m)
		return err
	}); err != nil {
		return nil, c.withoutCatalog(err)
	}
	n.OnClose(n.Catalog.Close)
	c.Opening.publish(n)
	stores, err := storeMode(ctx, n, m)
	if err != nil {
		return nil, err
	}
	c.use.First = stores == ModeCreate
	if c.use.First && c.FirstCheck != nil {
		c.Check = c.FirstCheck
	}
	writer := m == ModeCreate && c.Patient && c.Check != nil && c.Dir != ""
	if writer && stores == ModeWrite { // the deployment exists
		c.tolerateVersioning(n)
		if err := n.loadLastUsed(ctx); err != nil {
			return nil, err
		}
	}
	for _, spec := range specs {
		open := c.opener(n, spec, stores)
		call := c.Opening.drivers.Begin(0)
		err := openClass(ctx, n, spec, open)
		call.End(err == nil)
		if err != nil {
			return nil, err
		}
		c.Opening.publish(n)
	}
	if err := c.waiting("the catalog and the bucket, to check that they belong together", func() error { return c.stamped(ctx, n, m) }); err != nil {
		return n, c.nameSchemas(ctx, err)
	}
	stored, err := n.Catalog.Settings(ctx)
	if err != nil {
		return n, err
	}
	n.Deployment, n.Direct = stored.Deployment, n.Catalog
	if err := n.refuseOtherCopy(ctx); err != nil {
		return n, err
	}
	if c.Check != nil && !m.readsOnly() { // repair commands have no Check, and must open any bucket
		if err := n.RefuseOutdated(ctx); err != nil {
			return n, err
		}
	}
	if err := n.guard(ctx, m.readsOnly() && IsPostgres(c.Catalog)); err != nil {
		return n, err
	}
	if !m.readsOnly() && !c.KeepLevel {
		if err := n.migrate(ctx); err != nil {
			return n, err
		}
	}
	n.Catalog = journal.New(n.Catalog, n.Classes).Catalog()
	n.Reads = n.Classes
	if !m.readsOnly() {
		n.markBucketsInUse()
	}
	if err := n.useCache(ctx, c.Cache); err != nil {
		return n, err
	}
	c.finishPrefetch(ctx, n)
	if writer {
		n.keepLastUsed(ctx)
	}
	return n, nil
}

// stamped proves the stores and holds their stamps against the catalog, or sets them.
func (c *Config) stamped(ctx context.Context, n *Node, m Mode) error {
	if m == ModeCreate {
		if err := c.checkBuckets(ctx, n, m); err != nil {
			return err
		}
	}
	classes, err := answering(n.Classes)
	if err != nil {
		return err
	}
	if m == ModeCreate {
		if err := n.verifyReplicas(ctx); err != nil {
			return err
		}
		_, err := check.Ensure(ctx, n.Catalog, classes)
		if cause := n.BucketsVerified(); errors.Is(err, errUnverified) && cause != nil {
			return cause // which write it prevented does not matter
		}
		return err
	}
	if err := check.Verify(ctx, n.Catalog, classes); err != nil {
		return err
	}
	return c.checkBuckets(ctx, n, m)
}

// storeMode is m, but that a deployment with an epoch has its buckets: one that is missing
// is away, and an empty one made in its place would be written to by whoever still runs.
func storeMode(ctx context.Context, n *Node, m Mode) (Mode, error) {
	if m != ModeCreate {
		return m, nil
	}
	tops, err := n.Catalog.Topologies(ctx)
	if len(tops) > 0 {
		m = ModeWrite
	}
	return m, err
}

// Complete derives what --dir stands for.
func (c *Config) Complete() error {
	if c.Dir == "" && len(c.Stores) == 0 && c.Catalog == "" {
		c.Dir = DefaultDir()
	}
	if c.Dir != "" {
		abs, err := filepath.Abs(c.Dir)
		if err != nil {
			return Usagef("%s: %w", advice.Dir, err)
		}
		c.Dir = abs
		if len(c.Stores) == 0 {
			c.Stores = []string{"standard=" + (&url.URL{Scheme: "file", Path: filepath.Join(abs, bucketDir)}).String()}
		}
		if c.Catalog == "" {
			c.Catalog = (&url.URL{Scheme: "sqlite", Path: filepath.Join(abs, catalogFile)}).String()
		}
	}
	if len(c.Stores) == 0 || c.Catalog == "" {
		return Usagef("%s and %s must be used together; or use %s DIR", advice.Store, advice.Catalog, advice.Dir)
	}
	return nil
}

// layout makes the embedded directory, or says that it is not there.
func (c *Config) layout(m Mode) error {
	if c.Dir == "" {
		return nil
	}
	if m == ModeCreate {
		if err := os.MkdirAll(c.Dir, private.DirMode); err != nil {
			return advice.Errorf("create %s: %w; choose a writable location", advice.Dir, err)
		}
		return nil
	}
	info, err := os.Stat(c.Dir)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return advice.Errorf("%w: %s does not exist; %s", check.ErrNoDeployment, c.Dir, advice.Create("strandline up --dir "+c.Dir))
	case err != nil:
		return advice.Errorf("%s: %w", advice.Dir, err)
	case !info.IsDir():
		return Usagef("%s %s is not a directory", advice.Dir, c.Dir)
	}
	return nil
}
