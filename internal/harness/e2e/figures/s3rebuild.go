//go:build unix

package main

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/strandline/strandline/internal/recovery/rebuild"
)

// rebuildCatalog rebuilds from a bucket with one object per stream, without the old catalog.
func rebuildCatalog(ctx context.Context, d *deployment) error {
	streams := d.scaled(10_000)
	if err := d.createObjects(ctx, streams); err != nil {
		return err
	}
	d.catalog = "sqlite://" + filepath.Join(d.dir, "rebuilt.db")
	report, c, err := runForJSON[rebuild.Report](d, d.command(ctx, "rebuild", "--yes", "--assume-stopped", "--json"))
	if err != nil {
		return err
	}
	if !report.Verified || report.Rows != uint64(streams) || report.Objects < streams {
		return fmt.Errorf("want %d rows, each in its own object: %+v", streams, report)
	}
	d.row(fmt.Sprintf("rebuild from %d objects", report.Objects), float64(report.Objects)/c.wall, "objects/s", atLeast(500), c)
	d.row("rebuild GETs per object", float64(c.Reads)/float64(report.Objects), "GET", atMost(2), nil)
	return nil
}

// createObjects gives each of n streams one row in an object of its own.
func (d *deployment) createObjects(ctx context.Context, n int) error {
	if _, err := d.createStreams(ctx, n); err != nil {
		return err
	}
	return d.prepare(ctx, "auditor", "--once", "--settle-age", "0s", "--stream-object-min", "1")
}
