package main

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"
)

// compareKeys requires the same last record for each key, because the clusters clean at different times.
func (c *comparison) compareKeys(ctx context.Context) error {
	pending, firstUnread := c.committedOffsets(), int64(math.MaxInt64)
	if len(pending) > 0 {
		firstUnread = pending[0]
	}
	unreadUntil := map[content]int64{} // the offset after the last record with this content
	wanted := lastByKey(ctx, c.source, func(r *record) {
		if r.offset >= firstUnread {
			unreadUntil[r.content] = r.offset + 1
		}
	})
	copied := lastByKey(ctx, c.target, func(r *record) {
		until := max(unreadUntil[r.content], unreadUntil[r.content.untimed()])
		for ; len(pending) > 0 && pending[0] < until; pending = pending[1:] {
			c.resume[pending[0]] = r.offset
		}
	})
	for _, committed := range pending {
		c.resume[committed] = c.target.end
	}
	for _, r := range byOffset(wanted) {
		if err := c.compareKey(r, copied[r.key], r.offset >= firstUnread); err != nil {
			return err
		}
		delete(copied, r.key)
	}
	for _, extra := range byOffset(copied) {
		if !extra.tombstone && !c.keysExpire() {
			return c.foreign(extra)
		}
	}
	return nil
}

// compareKey takes a key's last record in each cluster. found is nil if the target has none.
func (c *comparison) compareKey(r, found *record, unread bool) error {
	switch {
	case r.matches(found):
		return nil
	case found == nil && unread && r.tombstone:
		return problemf("the tombstone at offset %d is missing from %s; let MirrorMaker catch up, or let group %s read it first", r.offset, c.flow.target, c.yetToRead(r))
	case found != nil || unread:
		return c.missing(r)
	case r.tombstone || c.keysExpire() && r.offset < c.Switched.Source:
		return nil
	case c.keysExpire() && r.timestamp < c.expiredBefore && c.expired < c.target.start-c.Switched.Target:
		c.expired++
		return nil
	default:
		return c.missing(r)
	}
}

func (c *comparison) keysExpire() bool { return strings.Contains(c.policy, "delete") }

func lastByKey(ctx context.Context, from *reader, visit func(*record)) map[digest]*record {
	last := map[digest]*record{}
	for r := from.seek(0).next(ctx); r != nil; r = from.next(ctx) {
		last[r.key] = r
		visit(r)
	}
	return last
}

func byOffset(records map[digest]*record) []*record {
	return slices.SortedFunc(maps.Values(records), func(a, b *record) int { return cmp.Compare(a.offset, b.offset) })
}
