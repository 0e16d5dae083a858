package streamops

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// CaughtUp reports whether a cursor exists and is past every published row of its stream, and
// returns its position. It costs a fraction of OpenCursor.
func (m *Manager) CaughtUp(ctx context.Context, id CursorID) (next segment.Pos, caughtUp bool, _ error) {
	c, err := m.loadCursor(ctx, id)
	if err != nil {
		return next, false, err
	}
	s, err := m.cat.Stream(ctx, id.Stream)
	if errors.Is(err, catalog.ErrNotFound) {
		return c.Next, true, nil
	}
	return c.Next, err == nil && s.Last.Less(c.Next), err
}
