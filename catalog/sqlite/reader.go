package sqlite

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/internal/catalog/serial"
)

// Streams pages by name.
func (d *DB) Streams(ctx context.Context, after string, limit int) (out []catalog.Stream, err error) {
	err = d.read(ctx, "Streams", func(t *tx) error {
		return t.query("SELECT "+column.Streams+" FROM stream s WHERE s.name > ? ORDER BY s.name LIMIT ?", func(scan column.Scan) error {
			s, err := scanStream(scan)
			out = append(out, s)
			return err
		}, after, catalog.PageSize(limit))
	})
	return out, err
}

// Plan lists the refs that serve a span of a stream.
func (d *DB) Plan(ctx context.Context, r catalog.PlanRequest) (p catalog.Plan, err error) {
	if r.StreamOnly {
		return d.planStreamOnly(ctx, r)
	}
	err = d.read(ctx, "Plan", func(t *tx) (err error) {
		p, err = serial.Plan(t.uninterrupted(), r)
		return err
	})
	return p, err
}
