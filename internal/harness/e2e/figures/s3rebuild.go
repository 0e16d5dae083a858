//go:build unix

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"

	"github.com/strandline/strandline/internal/service/rebuild"
)

// rebuildCatalog rebuilds from a bucket with one object per stream, without the old catalog.
func rebuildCatalog(ctx context.Context, d *deployment) error {
	streams := d.scaled(10_000)
	if _, err := d.createStreams(ctx, streams); err != nil {
		return err
	}
	if err := d.prepare(ctx, "auditor", "--once", "--settle-age", "0s", "--stream-object-min", "1"); err != nil {
		return err
	}
	d.catalog = "sqlite://" + filepath.Join(d.dir, "rebuilt.db")
	cmd, out := d.command(ctx, "rebuild", "--yes", "--assume-stopped", "--json"), &bytes.Buffer{}
	cmd.Stdout = out
	c, err := d.run(cmd)
	if err != nil {
		return err
	}
	var report rebuild.Report
	if err := json.Unmarshal(out.Bytes(), &report); err != nil {
		return err
	}
	if !report.Verified || report.Rows != uint64(streams) || report.Objects < streams {
		return fmt.Errorf("want %d rows, each in its own object: %+v", streams, report)
	}
	d.row(fmt.Sprintf("rebuild from %d objects", report.Objects), float64(report.Objects)/c.wall, "objects/s", atLeast(500), c)
	d.row("rebuild GETs per object", float64(c.Reads)/float64(report.Objects), "GET", atMost(2), nil)
	return nil
}
