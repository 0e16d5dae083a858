package health

import (
	"context"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
)

// afterKeys sorts after every character of an object's key or a marker's ID.
const afterKeys = "\x7f"

// keyCursor reads a listing in key order, so that several can be joined with one page of each in memory.
// A failed query ends the listing and sets err.
type keyCursor[T any] struct {
	list  func(ctx context.Context, after string, limit int) ([]T, error)
	key   func(*T) string
	limit int
	after string
	page  []T
	ended bool
	err   error
}

// through consumes the items with keys up to last, and visits those with the prefix.
func (c *keyCursor[T]) through(ctx context.Context, prefix, last string, visit func(*T)) {
	for {
		if len(c.page) == 0 && !c.ended {
			c.page, c.err = c.list(ctx, c.after, c.limit)
			c.ended = c.err != nil || len(c.page) < c.limit
		}
		if len(c.page) == 0 || c.key(&c.page[0]) > last {
			return
		}
		item := &c.page[0]
		c.page, c.after = c.page[1:], c.key(item)
		if strings.HasPrefix(c.after, prefix) {
			visit(item)
		}
	}
}

// each advances to a prefix and visits its items.
func (c *keyCursor[T]) each(ctx context.Context, prefix string, visit func(*T)) {
	c.through(ctx, prefix, prefix+afterKeys, visit)
}

func markerCursor(cat catalog.MarkerLister, duty catalog.Duty) *keyCursor[catalog.Marker] {
	return &keyCursor[catalog.Marker]{
		list: func(ctx context.Context, after string, limit int) ([]catalog.Marker, error) {
			return cat.MarkersOf(ctx, duty, after, limit)
		},
		key: func(m *catalog.Marker) string { return m.ID }, limit: usagePage,
	}
}

func objectCursor(cat catalog.Sizer, prefix string, limit int) *keyCursor[catalog.ObjectSize] {
	return &keyCursor[catalog.ObjectSize]{
		list: func(ctx context.Context, after string, limit int) ([]catalog.ObjectSize, error) {
			return cat.ObjectSizes(ctx, prefix, after, limit)
		},
		key: func(o *catalog.ObjectSize) string { return o.Key }, limit: limit,
	}
}

// earlierDeadline ignores a if it is zero.
func earlierDeadline(a, b time.Time) time.Time {
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}
