package journal

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Arm records a purge. A rebuild derives all other markers from the objects.
func (c *journaled) Arm(ctx context.Context, d catalog.Duty, id string, class segment.Class, in time.Duration) error {
	if d != catalog.DutyPurge {
		return c.j.cat.Arm(ctx, d, id, class, in)
	}
	commit := func() (string, error) { return id, c.j.cat.Arm(ctx, d, id, class, in) }
	_, err := change(ctx, c.j, commit, func(b *batch, id string) { b.purges = append(b.purges, id) })
	return err
}

func (b *batch) addPurges(ctx context.Context, e *entry) error {
	for _, id := range b.purges {
		if err := e.addPurge(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

func (e *entry) addPurge(ctx context.Context, markerID string) error {
	id, err := catalog.ParseStreamID(markerID)
	if err != nil {
		return err
	}
	page, err := e.cat.WalkStream(ctx, id, 1)
	if errors.Is(err, catalog.ErrNotFound) {
		return nil // the stream is forgotten
	}
	if err != nil {
		return err
	}
	e.record.Purges = append(e.record.Purges, page.Stream.Name)
	return e.added(len(page.Stream.Name))
}

func (e *entry) addAllPurges(ctx context.Context) error {
	for after := ""; ; {
		page, err := e.cat.MarkersOf(ctx, catalog.DutyPurge, after, pageSize)
		if err != nil {
			return err
		}
		for i := range page {
			if after = page[i].ID; err == nil {
				err = e.addPurge(ctx, after)
			}
		}
		if err != nil || len(page) < pageSize {
			return err
		}
	}
}
