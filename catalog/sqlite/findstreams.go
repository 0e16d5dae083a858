package sqlite

import (
	"context"

	"github.com/strandline/strandline/catalog"
)

// FindStreams implements catalog.FindStreams in one query.
func (d *DB) FindStreams(ctx context.Context, names []string) ([]catalog.Stream, error) {
	found := make(map[string]*catalog.Stream, len(names))
	if err := d.read(ctx, "FindStreams", func(t *tx) error { return t.streamsNamed(names, found) }); err != nil {
		return nil, err
	}
	out := make([]catalog.Stream, 0, len(found))
	for _, s := range found {
		out = append(out, *s)
	}
	return out, nil
}
