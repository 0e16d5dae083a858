package streamops

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/segment"
)

// DeleteThrough deletes each stream's rows up to its Last, which is zero if the catalog has none, and
// keeps salvage from restoring its quarantined rows. Unlike a delete of the whole stream, it cannot
// hit rows that were appended after the caller read Last.
func (m *Manager) DeleteThrough(ctx context.Context, streams []catalog.Stream) error {
	var cuts []catalog.StreamCut
	for _, s := range streams {
		if s.Last != (segment.Pos{}) {
			cuts = append(cuts, catalog.StreamCut{Name: s.Name, Below: s.Last.Next()})
		}
	}
	if _, err := catalog.TrimStreams(ctx, m.cat, cuts); err != nil {
		return err
	}
	return stranded.RecordDeletes(ctx, m.cat, streams)
}
