package postgres

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
)

// FindStreams implements catalog.FindStreams in one query.
func (d *DB) FindStreams(ctx context.Context, names []string) (out []catalog.Stream, err error) {
	set := make([][]byte, len(names))
	for i, name := range names {
		set[i] = []byte(name)
	}
	err = d.read(ctx, "FindStreams", func(t *tx) error {
		out = nil
		t.ask("SELECT "+column.Streams+" FROM stream s WHERE s.name = ANY($1::bytea[])", func(scan column.Scan) error {
			s, err := scanStream(scan)
			out = append(out, s)
			return err
		}, set)
		return nil
	})
	return out, err
}
