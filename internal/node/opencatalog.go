package node

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/postgres"
	"github.com/strandline/strandline/catalog/sqlite"
	"github.com/strandline/strandline/internal/base/advice"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/server/memlimit"
)

// CatalogURLs is what --catalog takes, for help texts and errors.
const CatalogURLs = "sqlite:///path/catalog.db for one machine, or postgres://user@host[,host]/database?sslmode=verify-full (connects to the " +
	"primary; password from PGPASSWORD, PGPASSFILE or ~/.pgpass)"

// Bounds of --catalog-max-conns: a process needs one for what it does itself, and one for
// what it is asked meanwhile.
const (
	DefaultMaxConns = 16
	LeastMaxConns   = 2
	MostMaxConns    = 1000
)

// OpenCatalog opens the catalog of a URL. What is not asked to be made is not: a mistyped
// URL founds nothing.
func (c *Config) OpenCatalog(ctx context.Context, m Mode) (catalog.Catalog, error) {
	open := c.openSQLite
	if IsPostgres(c.Catalog) {
		open = c.openPostgres
	}
	cat, err := open(ctx, m)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, catalog.ErrNotFound) {
		const next = "%s; if the catalog is lost, see docs/recovery.md"
		where, create := ShownCatalog(c.Catalog), advice.Create("strandline up or strandline writer")
		if IsPostgres(c.Catalog) {
			return nil, advice.Errorf("%w: no catalog at %s (%s); if the deployment exists, check the database name and %s; otherwise "+next,
				check.ErrNoDeployment, where, c.describeSchemas(ctx), advice.CatalogSchema, create)
		}
		return nil, advice.Errorf("%w: no catalog at %s; if the deployment exists, check %s or %s; otherwise "+next,
			check.ErrNoDeployment, where, advice.Dir, advice.Catalog, create)
	}
	return cat, err
}

// readsOnly: this mode changes nothing.
func (m Mode) readsOnly() bool { return m == ModeRead || m == ModeCold || m == ModeIndex }

func (c *Config) openSQLite(ctx context.Context, m Mode) (catalog.Catalog, error) {
	u, err := url.Parse(c.Catalog)
	if err != nil || u.Scheme != "sqlite" || !namesOnlyAPath(u) {
		return nil, Usagef("%s %q: use %s", advice.Catalog, ShownCatalog(c.Catalog), CatalogURLs)
	}
	if c.CatalogSchema != "" {
		return nil, Usagef("%s needs a postgres:// %s", advice.CatalogSchema, advice.Catalog)
	}
	cacheBytes := c.SQLiteCacheBytes
	if heap := memlimit.Current(); heap != 0 {
		cacheBytes = heap.Share(18, cmp.Or(cacheBytes, 128<<20))
	}
	opt := sqlite.Options{
		Path: u.Path, ReadOnly: m.readsOnly(), Create: m == ModeCreate, CacheBytes: cacheBytes, FullFsync: true,
		ReserveBytes: catalogReserveBytes,
	}
	if m == ModeCreate && c.bucketSharesDisk(u.Path) {
		opt.RestartReserveBytes = bucketReserveBytes
	}
	db, err := sqlite.Open(ctx, opt)
	if err != nil {
		return nil, err // not the nil *sqlite.DB in an interface
	}
	return db, nil
}

// Disk space that lets a writer publish its rows after the catalog's disk fills up.
const (
	catalogReserveBytes = 4 << 20
	// bucketReserveBytes is for a directory bucket on that disk. A backlog has no bound, so this
	// is a compromise: it fits that of a small deployment, and costs little on a small volume.
	bucketReserveBytes = 12 << 20
)

func (c *Config) bucketSharesDisk(path string) bool {
	specs, _ := ParseClasses(c.Stores) // Open reports invalid stores
	for _, spec := range specs {
		for _, raw := range spec.URLs {
			if u, err := url.Parse(raw); err == nil && u.Scheme == "file" && sameDisk(nearestExisting(u.Path), filepath.Dir(path)) {
				return true
			}
		}
	}
	return false
}

func nearestExisting(path string) string {
	if _, err := os.Stat(path); err == nil || filepath.Dir(path) == path {
		return path
	}
	return nearestExisting(filepath.Dir(path))
}

// IsPostgres looks at the scheme only: the rest is the driver's to read, several hosts and
// all.
func IsPostgres(raw string) bool {
	scheme, _, _ := strings.Cut(raw, "://")
	return scheme == "postgres" || scheme == "postgresql"
}

func (c *Config) openPostgres(ctx context.Context, m Mode) (catalog.Catalog, error) {
	if c.MaxConns < LeastMaxConns || c.MaxConns > MostMaxConns {
		return nil, Usagef("--catalog-max-conns %d: must be %d to %d", c.MaxConns, LeastMaxConns, MostMaxConns)
	}
	if err := postgres.ValidateSchema(c.CatalogSchema); err != nil {
		return nil, Usagef("%s %q: %w", advice.CatalogSchema, c.CatalogSchema, err)
	}
	maxConns := c.MaxConns
	if maxConns == DefaultMaxConns && !c.MaxConnsSet {
		maxConns = 0
	}
	opt := postgres.Options{
		DSN: c.Catalog, Schema: c.CatalogSchema, Logger: c.Logger, MaxConns: maxConns, ReadOnly: m.readsOnly(), MustExist: m != ModeCreate,
	}
	if c.Opening != nil {
		opt.Watch = &c.Opening.database
	}
	db, err := postgres.Open(ctx, opt)
	if errors.Is(err, catalog.ErrInvalid) {
		return nil, Usagef("%s %s: %w", advice.Catalog, ShownCatalog(c.Catalog), err)
	}
	if err != nil {
		return nil, err
	}
	return db, nil
}
