package sqlite

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/internal/catalog/streambatch"
)

// LiveStreams pages by name through the streams with a prefix that have a live row.
func (d *DB) LiveStreams(ctx context.Context, prefix, after string, limit int) (out []catalog.Stream, err error) {
	err = d.read(ctx, "LiveStreams", func(t *tx) error {
		out = nil
		return t.query("SELECT "+column.Streams+" FROM stream s WHERE s.name >= ? AND s.name < ? AND s.name <> ? AND "+column.StreamIsLive+" ORDER BY s.name LIMIT ?",
			func(scan column.Scan) error {
				s, err := scanStream(scan)
				out = append(out, s)
				return err
			}, max(prefix, after), column.PrefixEnd(prefix), after, catalog.PageSize(limit))
	})
	return out, err
}

// PlanStreams makes one Plan for each request, because SQLite has no round trips to save.
func (d *DB) PlanStreams(ctx context.Context, requests []catalog.PlanRequest) ([]catalog.Plan, error) {
	return streambatch.PlanEach(ctx, d, requests)
}
