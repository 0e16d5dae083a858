package streamops

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// CursorAndStream returns the position of an existing cursor, and its stream, which is zero without
// published rows. They show whether it has caught up, at a fraction of the cost of OpenCursor.
func (m *Manager) CursorAndStream(ctx context.Context, id CursorID) (next segment.Pos, _ catalog.Stream, _ error) {
	c, err := m.loadCursor(ctx, id)
	if err != nil {
		return next, catalog.Stream{}, err
	}
	s, err := m.cat.Stream(ctx, id.Stream)
	if errors.Is(err, catalog.ErrNotFound) {
		return c.Next, catalog.Stream{}, nil
	}
	return c.Next, s, err
}
