package sqlite

import (
	"context"
	"errors"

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

// WalkStreams is WalkStream for distinct streams in one transaction. It omits those that do not exist.
func (d *DB) WalkStreams(ctx context.Context, ids []int64, limit int) (pages map[int64]catalog.WalkPage, err error) {
	err = d.read(ctx, "WalkStreams", func(t *tx) error {
		if err := t.checkKinds("WalkStreams"); err != nil {
			return err
		}
		pages = make(map[int64]catalog.WalkPage, len(ids))
		for _, id := range ids {
			switch page, err := t.walkStream(id, limit); {
			case err == nil:
				pages[id] = page
			case !errors.Is(err, catalog.ErrNotFound):
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return pages, nil
}

// ResolveTeardowns is Resolve for many teardown markers in one transaction.
func (d *DB) ResolveTeardowns(ctx context.Context, markers []catalog.MarkerRef) error {
	if err := column.CheckTeardowns(markers); err != nil {
		return err
	}
	return d.write(ctx, "ResolveTeardowns", func(t *tx) error {
		for _, m := range markers {
			if err := t.resolve(m); err != nil {
				return err
			}
		}
		return nil
	})
}

// AuditAll is Audit for many events in one transaction.
func (d *DB) AuditAll(ctx context.Context, events []catalog.AuditRow) error {
	return d.write(ctx, "AuditAll", func(t *tx) error { return t.auditAll(events) })
}

// PlanStreams makes one Plan for each request, because SQLite has no round trips to save.
func (d *DB) PlanStreams(ctx context.Context, requests []catalog.PlanRequest) ([]catalog.Plan, error) {
	return streambatch.PlanEach(ctx, d, requests)
}
