package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/postgres"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// keptSchemaPrefix starts the name of a schema that holds a replaced catalog.
const keptSchemaPrefix = "strandline_before_rebuild_"

// checkTarget refuses a rebuild that would put a catalog out of use that the user did not name.
func (c *Config) checkTarget(ctx context.Context, classes objstore.Classes) error {
	target, err := c.OpenCatalog(ctx, ModeRead)
	if err != nil {
		return c.checkOtherSchemas(ctx, classes)
	}
	other, hasEpochs := otherBucket(ctx, target, classes)
	_ = target.Close() // it was only read, and may be corrupt
	if !hasEpochs {
		return c.checkOtherSchemas(ctx, classes)
	}
	if other != "" && c.CatalogSource != "" {
		return Usagef("nothing was changed: the catalog %s, set by %s, uses the bucket %s, which was not given; to rebuild a copy, remove that setting; to replace this catalog, pass it with --catalog",
			ShownCatalog(c.Catalog), c.CatalogSource, other)
	}
	return nil
}

// otherBucket returns the primary bucket of a catalog's newest epoch, unless it is among the given ones.
func otherBucket(ctx context.Context, cat catalog.Catalog, classes objstore.Classes) (name string, hasEpochs bool) {
	epochs, err := cat.Topologies(ctx)
	if err != nil || len(epochs) == 0 {
		return "", false
	}
	newest := &epochs[len(epochs)-1]
	given := func(s *objstore.Store) bool { return slices.Contains(newest.Buckets, s.Name()) }
	if len(newest.Buckets) == 0 || slices.ContainsFunc(classes[string(newest.Class)], given) {
		return "", true
	}
	return newest.Buckets[0], true
}

// checkOtherSchemas fails if the catalog that seems lost is in another schema of the database.
func (c *Config) checkOtherSchemas(ctx context.Context, classes objstore.Classes) error {
	if !IsPostgres(c.Catalog) {
		return nil
	}
	stamp, _, found, err := check.Stamp(ctx, classes[string(segment.ClassStandard)].First())
	if err != nil && !errors.Is(err, segment.ErrCorrupt) && !errors.Is(err, objstore.ErrCorrupt) {
		return err
	}
	used, others, err := postgres.Schemas(ctx, postgres.Options{DSN: c.Catalog, Schema: c.CatalogSchema, ReadOnly: true})
	if err != nil {
		return fmt.Errorf("the rebuild has not started: look for the catalog in other schemas: %w", err)
	}
	for _, schema := range others {
		if strings.HasPrefix(schema, keptSchemaPrefix) {
			continue
		}
		deployment, usesBuckets, err := c.inspectSchema(ctx, schema, classes)
		if err != nil {
			return fmt.Errorf("the rebuild has not started: read schema %s: %w", schema, err)
		}
		if usesBuckets && (!found || deployment == stamp.Deployment) {
			return fmt.Errorf("%w: nothing was changed: schema %s has no catalog, but schema %s has the catalog of this bucket; pass --catalog-schema %[3]s, or first rename that schema to start with %s",
				check.ErrNotMine, used, schema, keptSchemaPrefix)
		}
	}
	return nil
}

// inspectSchema returns the deployment of a schema's catalog, and whether it uses the given buckets
// rather than a copy. A catalog that this role or this release cannot read is another deployment's.
func (c *Config) inspectSchema(ctx context.Context, schema string, classes objstore.Classes) (segment.UUID, bool, error) {
	other := Config{Catalog: c.Catalog, CatalogSchema: schema, MaxConns: LeastMaxConns}
	cat, err := other.openPostgres(ctx, ModeRead)
	var settings catalog.Settings
	var uses bool
	if err == nil {
		if settings, err = cat.Settings(ctx); err == nil {
			name, hasEpochs := otherBucket(ctx, cat, classes)
			uses = hasEpochs && (name == "" || movedAway(name))
		}
		err = errors.Join(err, cat.Close())
	}
	if !errors.Is(err, catalog.ErrUnavailable) || errors.Is(err, catalog.ErrNewer) {
		err = nil
	}
	return settings.Deployment, uses, err
}

// movedAway reports whether a recorded bucket is a directory that is gone, as after migrate-bucket.
func movedAway(bucket string) bool {
	path, isDirectory := strings.CutPrefix(bucket, "file://")
	if !isDirectory {
		return false
	}
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}
