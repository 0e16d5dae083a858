package node

import (
	"context"
	"errors"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/postgres"
	"github.com/strandline/strandline/internal/base/advice"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// openCatalogFor is OpenCatalog, but creates no PostgreSQL schema for a bucket that already belongs
// to a deployment: the cause is usually a wrong --catalog-schema.
func (c *Config) openCatalogFor(ctx context.Context, specs []ClassSpec, m Mode) (catalog.Catalog, error) {
	if m != ModeCreate || !IsPostgres(c.Catalog) {
		return c.OpenCatalog(ctx, m)
	}
	cat, err := c.openPostgres(ctx, ModeWrite)
	if !errors.Is(err, catalog.ErrNotFound) {
		return cat, err
	}
	again := *c
	again.Logger = nil // the warnings are logged already
	bucket, err := c.claimedBucket(ctx, specs)
	if errors.Is(err, objstore.ErrUnavailable) {
		return nil, err
	}
	if bucket == "" { // Open reports any other error
		return again.OpenCatalog(ctx, ModeCreate)
	}
	// Another process may have created the deployment meanwhile. Its catalog precedes its bucket's ID.
	if cat, err = again.openPostgres(ctx, ModeWrite); !errors.Is(err, catalog.ErrNotFound) {
		return cat, err
	}
	return nil, advice.Errorf("%w: %s belongs to a deployment, but there is no catalog at %s (%s); check the database name and %s, or use an empty prefix; "+
		"run strandline rebuild only if the catalog is lost", check.ErrNotMine, bucket, ShownCatalog(c.Catalog), c.describeSchemas(ctx), advice.CatalogSchema)
}

// claimedBucket returns the name of the first standard bucket if it has a deployment ID object.
func (c *Config) claimedBucket(ctx context.Context, specs []ClassSpec) (name string, err error) {
	n := Node{Credentials: c.Credentials}
	defer func() { err = errors.Join(err, n.Close()) }()
	for _, spec := range specs {
		if spec.Class != string(segment.ClassStandard) {
			continue
		}
		if err := n.OpenBuckets(ctx, []ClassSpec{{spec.Class, spec.URLs[:1]}}, ModeRead); err != nil {
			return "", err
		}
		store := n.Classes[spec.Class].First()
		if _, _, found, err := check.Stamp(ctx, store); !found {
			return "", err
		}
		name = store.Name()
	}
	return name, nil
}

// describeSchemas names the schema in use and those that the user may have meant.
func (c *Config) describeSchemas(ctx context.Context) advice.Term {
	used, others, _ := postgres.Schemas(ctx, postgres.Options{DSN: c.Catalog, Schema: c.CatalogSchema, ReadOnly: true}) // only a hint
	if len(others) > 0 {
		used += "; this database has a catalog in schema " + strings.Join(others[:min(len(others), maxShownSchemas)], ", ")
	}
	return advice.Term{Command: advice.CatalogSchema.Command + " " + used, Library: advice.CatalogSchema.Library + " " + used}
}

// maxShownSchemas keeps an error message readable.
const maxShownSchemas = 20

// SchemaInUse returns the PostgreSQL schema that c selects, or the default if the server does not respond.
func (c *Config) SchemaInUse(ctx context.Context) string {
	used, _, _ := postgres.Schemas(ctx, postgres.Options{DSN: c.Catalog, Schema: c.CatalogSchema, ReadOnly: true})
	return used
}

// nameSchemas adds the schemas to an error that a wrong --catalog-schema may have caused.
func (c *Config) nameSchemas(ctx context.Context, err error) error {
	if !IsPostgres(c.Catalog) || !errors.Is(err, check.ErrNotMine) && !errors.Is(err, check.ErrNoDeployment) {
		return err
	}
	return advice.Errorf("%w; but first check the schema in use (%s)", err, c.describeSchemas(ctx))
}
