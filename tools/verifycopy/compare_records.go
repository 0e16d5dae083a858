package main

import (
	"context"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

// compareRecords requires the records in order. The target can also have duplicates, and records
// that the source has expired.
func (c *comparison) compareRecords(ctx context.Context) error {
	if c.targetTrimmed() {
		if err := c.skipExpired(ctx); err != nil {
			return err
		}
	}
	c.Verified = position{max(c.Verified.Source, c.source.start), max(c.Verified.Target, c.target.start)}
	pending, err := c.translateVerified(ctx)
	if err != nil {
		return err
	}
	c.source.seek(c.Verified.Source)
	c.target.seek(c.Verified.Target)
	for {
		r := c.source.next(ctx)
		for ; len(pending) > 0 && (r == nil || pending[0] <= r.Offset); pending = pending[1:] {
			c.resume[pending[0]] = c.Verified.Target
		}
		if r == nil {
			return c.checkLastRecord(ctx)
		}
		found := c.target.findNext(ctx, r)
		if found == nil {
			return c.missing(r)
		}
		c.Verified = position{r.Offset + 1, found.Offset + 1}
	}
}

// targetTrimmed reports whether the target has deleted records that were copied since the last switch.
func (c *comparison) targetTrimmed() bool { return c.target.start > c.Switched.Target }

// skipExpired accepts the records that the target has expired, and requires that it deleted no others.
func (c *comparison) skipExpired(ctx context.Context) error {
	first := c.target.seek(0).next(ctx)
	oldest := c.source.seek(c.Switched.Source).next(ctx)
	kept, from, count := oldest, c.Verified.Source, int64(0)
	for ; kept != nil && kept.Timestamp < c.expiredBefore && !kept.Matches(first); kept = c.source.next(ctx) {
		if kept.Offset < from {
			continue
		}
		if count >= c.target.start-c.Verified.Target {
			break // the target has deleted no more than this, so the rest was never copied
		}
		from, count = kept.Offset+1, count+1
	}
	if kept != nil && kept.Offset < c.Verified.Source {
		if found := c.target.findFirst(ctx, kept); found == nil || found.Offset >= c.Verified.Target {
			return problemf("%s has deleted the record at offset %d before retention.ms; copy the topic again, or delete the same records in %s", c.flow.target, kept.Offset, c.flow.source)
		}
	}
	// A target that still has the oldest record has expired nothing that the source keeps.
	if count > 0 && (kept != nil && kept.Matches(first) || c.target.findFirst(ctx, oldest) == nil) {
		c.Verified.Source, c.expired = from, count
	}
	return nil
}

// translateVerified translates the committed offsets that precede verified records, and returns the others.
func (c *comparison) translateVerified(ctx context.Context) ([]int64, error) {
	pending := c.committedOffsets()
	for ; len(pending) > 0 && pending[0] < c.Verified.Source; pending = pending[1:] {
		unread := c.source.seek(pending[0]).next(ctx)
		if unread == nil || unread.Offset >= c.Verified.Source {
			break
		}
		found := c.target.findFirst(ctx, unread)
		if found == nil || found.Offset >= c.Verified.Target {
			return nil, problemf("%s has deleted the record at offset %d; let group %s read it first", c.flow.target, unread.Offset, c.yetToRead(unread))
		}
		if c.targetTrimmed() && unread.Offset >= c.Switched.Source {
			// The match could be a later, identical record, so compare the unread ones again.
			c.Verified = position{unread.Offset, found.Offset}
			break
		}
		c.resume[pending[0]] = found.Offset
	}
	return pending, nil
}

// checkLastRecord notices a producer that switched early, whose records would never be copied back.
func (c *comparison) checkLastRecord(ctx context.Context) error {
	if !c.finish {
		return nil
	}
	var last *kafkaclient.Record
	for r := c.target.next(ctx); r != nil; r = c.target.next(ctx) {
		last = r
	}
	if last == nil || c.source.findFirst(ctx, last) != nil {
		return nil
	}
	if c.source.start > c.Switched.Source && c.source.seek(0).next(ctx) == nil {
		return nil // the source has expired everything, perhaps this record too
	}
	return c.foreign(last)
}
