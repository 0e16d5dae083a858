package main

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

// compareKeys requires the same last record for each key, because the clusters clean at different times.
func (c *comparison) compareKeys(ctx context.Context) error {
	pending, firstUnread := c.committedOffsets(), int64(math.MaxInt64)
	if len(pending) > 0 {
		firstUnread = pending[0]
	}
	unreadUntil := map[kafkaclient.Content]int64{} // the offset after the last record with this content
	wanted := lastByKey(ctx, c.source, func(r *kafkaclient.Record) {
		if r.Offset >= firstUnread {
			unreadUntil[r.Content] = r.Offset + 1
		}
	})
	copied := lastByKey(ctx, c.target, func(r *kafkaclient.Record) {
		until := max(unreadUntil[r.Content], unreadUntil[r.Content.Untimed()])
		for ; len(pending) > 0 && pending[0] < until; pending = pending[1:] {
			c.resume[pending[0]] = r.Offset
		}
	})
	for _, committed := range pending {
		c.resume[committed] = c.target.end
	}
	for _, r := range byOffset(wanted) {
		if err := c.compareKey(r, copied[r.Key], r.Offset >= firstUnread); err != nil {
			return err
		}
		delete(copied, r.Key)
	}
	for _, extra := range byOffset(copied) {
		if !extra.Tombstone && !c.keysExpire() {
			return c.foreign(extra)
		}
	}
	return nil
}

// compareKey takes a key's last record in each cluster. found is nil if the target has none.
func (c *comparison) compareKey(r, found *kafkaclient.Record, unread bool) error {
	switch {
	case r.Matches(found):
		return nil
	case found == nil && unread && r.Tombstone:
		return problemf("the tombstone at offset %d is missing from %s; let MirrorMaker catch up, or let group %s read it first", r.Offset, c.flow.target, c.yetToRead(r))
	case found != nil || unread:
		return c.missing(r)
	case r.Tombstone || c.keysExpire() && r.Offset < c.Switched.Source:
		return nil
	case c.keysExpire() && r.Timestamp < c.expiredBefore && c.expired < c.target.start-c.Switched.Target:
		c.expired++
		return nil
	default:
		return c.missing(r)
	}
}

func (c *comparison) keysExpire() bool { return strings.Contains(c.policy, "delete") }

func lastByKey(ctx context.Context, from *reader, visit func(*kafkaclient.Record)) map[kafkaclient.Digest]*kafkaclient.Record {
	last := map[kafkaclient.Digest]*kafkaclient.Record{}
	for r := from.seek(0).next(ctx); r != nil; r = from.next(ctx) {
		last[r.Key] = r
		visit(r)
	}
	return last
}

func byOffset(records map[kafkaclient.Digest]*kafkaclient.Record) []*kafkaclient.Record {
	return slices.SortedFunc(maps.Values(records), func(a, b *kafkaclient.Record) int { return cmp.Compare(a.Offset, b.Offset) })
}
