package cli

import (
	"context"
	"log/slog"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/doctor"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/objcache"
	"github.com/strandline/strandline/internal/recovery/bucketindex"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/server/telemetry"
	"github.com/strandline/strandline/objstore"
)

// backendFlags say where bucket and catalog are.
type backendFlags struct {
	dir     string
	stores  []string
	catalog string
	schema  string
	// maxConns bounds the connections to PostgreSQL
	maxConns     int
	maxConnsFlag *pflag.Flag
	// sqliteCacheBytes is the page cache of a SQLite catalog; 0 is the default.
	sqliteCacheBytes int64
	// prove is asked about the stores before anything is written to them; nil: not asked.
	prove node.CheckFunc
	// firstCheck is the same for a command that checks them only if it creates the deployment.
	firstCheck node.CheckFunc
	// overlapCheck is for auditor --once, which starts to read while prove finishes.
	overlapCheck bool
	cache        throughCache
	// patient is for a service that writes: of a class with several buckets all but the
	// first may be away.
	patient bool
	// reader is for the service that does not write.
	reader bool
	// stream is the one that the command is about to read from the bucket, if any.
	stream string
	// allShards is the same for a read of many streams.
	allShards bool
	// keepLevel is for strandline upgrade, which migrates only after its confirmation.
	keepLevel bool
	// source is registered only by the commands that can read without the catalog.
	source readSource
}

func (b *backendFlags) register(f *pflag.FlagSet) {
	f.StringVar(&b.dir, "dir", "", "data directory holding bucket/, catalog.db and writer/ (default: strandline-data, unless --store and --catalog are set)")
	f.StringArrayVar(&b.stores, "store", nil, "buckets of a storage class, as CLASS=URL[,URL…]: "+node.StoreURLs)
	f.StringVar(&b.catalog, "catalog", "", "catalog: "+node.CatalogURLs)
	f.StringVar(&b.schema, "catalog-schema", "", "PostgreSQL schema that holds the catalog: at most 63 lower-case letters, digits and _, not starting with a digit or pg_ (default: strandline)")
	f.IntVar(&b.maxConns, "catalog-max-conns", node.DefaultMaxConns, "maximum PostgreSQL connections for this process, 2 to 1000; behind a pooler the default is 4")
	b.maxConnsFlag = f.Lookup("catalog-max-conns")
}

// cold reports whether reads use the catalog and bucket, and ask a writer only for its local rows.
func (b *backendFlags) cold() bool {
	hasStoreAndCatalog := len(b.stores) > 0 && b.catalog != ""
	return b.source.indexed() || hasStoreAndCatalog
}

// tier is an opened deployment with its telemetry.
type tier struct {
	*node.Node
	index *bucketindex.Index // nil unless the catalog is a temporary one

	watch *telemetry.Provider // nil: a command that serves nothing
	pool  func() catalog.Pool // of the catalog's connections; nil: it has none
	newer func() error        // the catalog's schema is none of this build's any more; nil: nobody looks

	mirror   mirrortable.Store    // for metrics; nil unless watch is set
	requests *health.RequestMeter // nil unless the process is a server
}

func (b *backendFlags) config() (node.Config, error) {
	cache, err := b.cache.config()
	return node.Config{
		Dir: b.dir, Stores: b.stores, Catalog: b.catalog, MaxConns: b.maxConns, SQLiteCacheBytes: b.sqliteCacheBytes,
		CatalogSchema: b.schema, MaxConnsSet: b.maxConnsFlag != nil && b.maxConnsFlag.Changed,
		Check: b.prove, FirstCheck: b.firstCheck, Cache: cacheFunc(cache), Patient: b.patient, Logger: b.cache.log, Stream: b.stream, AllShards: b.allShards,
		KeepLevel: b.keepLevel, OverlapCheck: b.overlapCheck,
	}, err
}

func (b *backendFlags) open(ctx context.Context, a *app, m node.Mode) (*tier, error) {
	if b.source.indexed() {
		return a.openIndex(ctx, b)
	}
	return b.openWith(ctx, a, m, node.Open)
}

func (b *backendFlags) openWith(ctx context.Context, a *app, m node.Mode, open func(context.Context, node.Config, node.Mode) (*node.Node, error)) (*tier, error) {
	cfg, err := b.config()
	if err != nil {
		return nil, err
	}
	if cfg.Logger == nil {
		cfg.Logger, _ = a.loggerFrom(slog.LevelWarn) // commands that log reject an invalid level
	}
	cfg.KeepLevel = cfg.KeepLevel || a.dryRun
	cfg.Opening = &node.Opening{}
	a.opening.Store(cfg.Opening)
	n, err := open(ctx, cfg, m)
	if err != nil {
		return nil, err
	}
	if isServer := b.patient || b.reader; isServer {
		n.RestrictFiles(cfg)
	}
	a.hint.fromCatalog(ctx, n.Direct)
	return &tier{Node: n}, nil
}

// throughCache says where the object cache is (03 §11).
type throughCache struct {
	instances []string
	caller    callerFlags
	log       *slog.Logger // nil: nothing is said
}

func (c *throughCache) register(f *pflag.FlagSet) {
	f.StringSliceVar(&c.instances, "object-cache-instances", nil,
		"comma-separated cache servers (HOST:PORT or https://HOST:PORT) for bucket reads and deletes; use the same list in every process")
	c.caller.register(f)
}

func (c *throughCache) config() (objcache.Config, error) {
	cfg := objcache.Config{Instances: c.instances, Cacheable: node.Immutable, Logger: c.log}
	if err := cfg.Validate(); err != nil {
		return cfg, usage("--object-cache-instances: %w", err)
	}
	if len(c.instances) == 0 {
		return cfg, c.caller.validate()
	}
	caller, err := c.caller.open()
	if err != nil {
		return cfg, err
	}
	cfg.Token, cfg.Transport = caller.token, caller.transport
	return cfg, nil
}

// cacheFunc returns nil if no cache is configured.
func cacheFunc(cfg objcache.Config) node.CacheFunc {
	if len(cfg.Instances) == 0 {
		return nil
	}
	return func(inner objstore.Driver, reads bool) node.CachedDriver {
		side := cfg
		side.Reads = reads
		return objcache.Wrap(inner, side)
	}
}

// openCold opens a deployment for a command that prints rows: of the cache only what goes
// wrong is told.
func (a *rowCommands) openCold(ctx context.Context, b *backendFlags) (_ *tier, err error) {
	if b.cache.log, err = a.loggerFrom(slog.LevelWarn); err != nil {
		return nil, err
	}
	return b.open(ctx, a.app, node.ModeCold)
}

// proving is the doctor's short form at the start of whoever writes or deletes.
type proving struct {
	accept bool
}

func (p *proving) register(f *pflag.FlagSet) {
	f.BoolVar(&p.accept, "accept-versioned", false, acceptVersionedHelp)
}

// on makes b check its buckets when it opens them.
func (p *proving) on(b *backendFlags, log *slog.Logger, readOnly bool) {
	b.prove = node.BucketCheck(doctor.Options{AcceptVersioned: p.accept, ReadOnly: readOnly}, log)
}
