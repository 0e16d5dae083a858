package streamops

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/segment"
)

// DeleteThrough deletes a stream's rows up to last, which is zero if the catalog has none, and
// keeps salvage from restoring its quarantined rows. Unlike a delete of the whole stream, it cannot
// hit rows that were appended after the caller read last.
func (m *Manager) DeleteThrough(ctx context.Context, stream string, last segment.Pos) error {
	if last != (segment.Pos{}) {
		if _, err := m.cat.TrimStream(ctx, stream, last.Next()); err != nil {
			return err
		}
	}
	return stranded.RecordDeletes(ctx, m.cat, []catalog.Stream{{Name: stream, Last: last}})
}
