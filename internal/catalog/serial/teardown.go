package serial

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

// TrimStream raises a stream's live_from and arms its teardown.
func (c *Catalog) TrimStream(ctx context.Context, name string, pos segment.Pos) (catalog.Stream, error) {
	return c.trimStream(ctx, "TrimStream", name, func(s catalog.Stream) (catalog.Stream, error) {
		return c.cfg.Guards.TrimStream(s, pos)
	})
}

// DeleteStream deletes all rows of a stream, and lists it as deleted.
func (c *Catalog) DeleteStream(ctx context.Context, name string) (catalog.Stream, error) {
	return c.trimStream(ctx, "DeleteStream", name, func(s catalog.Stream) (catalog.Stream, error) {
		return catalog.DeleteStream(s), nil
	})
}

func (c *Catalog) trimStream(ctx context.Context, op, name string, trim func(catalog.Stream) (catalog.Stream, error)) (catalog.Stream, error) {
	return write(ctx, c, op, func(t tx) (s catalog.Stream, err error) {
		if err := catalog.CheckOwners(ctx, []string{name}, t.Chain); err != nil {
			return s, err
		}
		if s, _, err = t.Stream(name); err != nil {
			return s, err
		}
		if s, err = trim(s); err != nil {
			return s, err
		}
		if err := t.PutLiveFrom(&s); err != nil {
			return s, err
		}
		return s, t.arm(catalog.DutyTeardown, catalog.StreamID(s.ID), "", 0)
	})
}

// TrimStreams trims or deletes many streams in one transaction.
func (c *Catalog) TrimStreams(ctx context.Context, cuts []catalog.StreamCut) ([]catalog.Stream, error) {
	names := column.CutNames(cuts)
	return write(ctx, c, "TrimStreams", func(t tx) ([]catalog.Stream, error) {
		if err := catalog.CheckOwners(ctx, names, t.Chain); err != nil {
			return nil, err
		}
		if err := t.guards.CheckCutConsumers(cuts, t.Chain); err != nil {
			return nil, err
		}
		stored, err := t.StreamsNamed(names)
		if err != nil {
			return nil, err
		}
		trimmed, teardowns, err := column.ApplyCuts(cuts, stored)
		if err != nil {
			return nil, err
		}
		for i := range trimmed {
			if err := t.PutLiveFrom(&trimmed[i]); err != nil {
				return nil, err
			}
		}
		if err := t.ArmAll(catalog.DutyTeardown, teardowns, 0); err != nil {
			return nil, err
		}
		return trimmed, nil
	})
}

// WalkStream returns the first page of a stream's dead refs. The caller retires them, so the next
// call returns the next page.
func (c *Catalog) WalkStream(ctx context.Context, streamID int64, limit int) (catalog.WalkPage, error) {
	return read(ctx, c, "WalkStream", func(t tx) (catalog.WalkPage, error) {
		if err := t.CheckKinds("WalkStream"); err != nil {
			return catalog.WalkPage{}, err
		}
		return t.walkStream(streamID, limit)
	})
}

// WalkStreams is WalkStream for distinct streams in one transaction. It omits those that do not exist.
func (c *Catalog) WalkStreams(ctx context.Context, ids []int64, limit int) (map[int64]catalog.WalkPage, error) {
	return read(ctx, c, "WalkStreams", func(t tx) (map[int64]catalog.WalkPage, error) {
		if err := t.CheckKinds("WalkStreams"); err != nil {
			return nil, err
		}
		pages := make(map[int64]catalog.WalkPage, len(ids))
		for _, id := range ids {
			switch page, err := t.walkStream(id, limit); {
			case err == nil:
				pages[id] = page
			case !errors.Is(err, catalog.ErrNotFound):
				return nil, err
			}
		}
		return pages, nil
	})
}

func (t tx) walkStream(id int64, limit int) (catalog.WalkPage, error) {
	stream, liveFrom, err := t.StreamByID(id)
	if err != nil {
		return catalog.WalkPage{}, err
	}
	page := catalog.WalkPage{Stream: stream, LiveFrom: liveFrom}
	err = t.StreamRefs(id, func(l *catalog.LiveRef) bool { return page.Take(l, catalog.PageSize(limit)) })
	if err != nil {
		return catalog.WalkPage{}, err
	}
	return page, nil
}
