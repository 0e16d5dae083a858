package dryrun

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/postgres"
	"github.com/strandline/strandline/catalog/sqlite"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/objstore"
)

// scratchCacheBytes is the page cache that an auditor has on SQLite.
const scratchCacheBytes = 32 << 20

// scratchCatalog is the copy of a catalog. It adds what only PostgreSQL has, and counts expired rows.
type scratchCatalog struct {
	*sqlite.DB
	clock    func() time.Time
	copiedAt time.Time
	timeline string
	mirror   mirrortable.Store
	expiry   *expiry
}

func openScratchCatalog(ctx context.Context, path string, clock func() time.Time) (*scratchCatalog, error) {
	db, err := sqlite.Open(ctx, sqlite.Options{Path: path, Create: true, Clock: clock, CacheBytes: scratchCacheBytes})
	if err != nil {
		return nil, fmt.Errorf("%w; set TMPDIR to a local directory with free space", err)
	}
	return &scratchCatalog{DB: db, clock: clock, mirror: catalog.NoMirror{}}, nil
}

func (c *scratchCatalog) fill(ctx context.Context, source catalog.Catalog, classes objstore.Classes) (err error) {
	c.expiry, err = newExpiry(c.DB, classes)
	if err != nil {
		return err
	}
	switch db := source.(type) {
	case *sqlite.DB:
		c.copiedAt, err = c.ScratchCopy(ctx, db)
		return err
	case *postgres.DB:
		return c.fillFromPostgres(ctx, db)
	}
	return fmt.Errorf("%w: a dry run needs a SQLite or PostgreSQL catalog, not %T", catalog.ErrInvalid, source)
}

func (c *scratchCatalog) fillFromPostgres(ctx context.Context, db *postgres.DB) (err error) {
	c.timeline, err = db.Timeline(ctx)
	if err != nil {
		return err
	}
	c.mirror, err = copyMirror(ctx, db, c.clock)
	if err != nil {
		return err
	}
	c.copiedAt, err = c.ScratchCopy(ctx, db)
	return err
}

func (c *scratchCatalog) Server() catalog.Server { return sourceServer{timeline: c.timeline} }

// sourceServer has the timeline of the source, so that the copy does not look like a failover.
type sourceServer struct {
	catalog.NoServer
	timeline string
}

func (s sourceServer) Timeline(context.Context) (string, error) { return s.timeline, nil }

// Mirror implements catalog.Catalog.
func (c *scratchCatalog) Mirror() mirrortable.Store { return c.mirror }

// TrimStreams is how retention rules expire rows.
func (c *scratchCatalog) TrimStreams(ctx context.Context, cuts []catalog.StreamCut) (streams []catalog.Stream, err error) {
	err = dbsession.Run(ctx, c.DB, func(ctx context.Context) error {
		return c.expiry.record(ctx, rangesOfCuts(cuts), func() (err error) {
			streams, err = c.DB.TrimStreams(ctx, cuts)
			return err
		})
	})
	return streams, err
}

// RaiseWatermark is how a shard's retention expires rows.
func (c *scratchCatalog) RaiseWatermark(ctx context.Context, w catalog.Watermark) (row catalog.ChainRow, _ error) {
	ranges, err := c.expiry.rangesOfWatermark(ctx, w)
	if err != nil {
		return row, err
	}
	err = c.expiry.record(ctx, ranges, func() (err error) {
		row, err = c.DB.RaiseWatermark(ctx, w)
		return err
	})
	return row, err
}
