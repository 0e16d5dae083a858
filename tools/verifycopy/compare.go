package main

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

// position is an offset in the source, and the corresponding one in the target.
type position struct {
	Source int64 `json:"source"`
	Target int64 `json:"target"`
}

// comparison compares one partition with its copy, and translates the groups' offsets in it.
type comparison struct {
	flow           flow
	source, target *reader
	policy         string // the source's cleanup.policy
	finish         bool
	// expiredBefore is the timestamp before which the target may have expired records.
	expiredBefore int64
	committed     map[string]int64 // by group, in the source
	checkpoint

	// resume maps each committed offset to one in the target that precedes all its unread records.
	resume map[int64]int64
	// expired counts the records that were accepted as expired in the target.
	expired int64
}

func expiredBefore(configs kafkaclient.Properties, now time.Time) int64 {
	retention, err := strconv.ParseInt(configs["retention.ms"], 10, 64)
	if err != nil || retention < 0 || !strings.Contains(configs["cleanup.policy"], "delete") {
		return math.MinInt64
	}
	return now.UnixMilli() - retention
}

// run advances the checkpoint as far as the copy is complete, even if it returns a problem.
func (c *comparison) run(ctx context.Context) error {
	before := c.checkpoint
	err := c.compare(ctx)
	if unreadable := cmp.Or(c.source.err, c.target.err); unreadable != nil {
		c.checkpoint, c.expired = before, 0
		return unreadable
	}
	return err
}

func (c *comparison) compare(ctx context.Context) error {
	// A checkpoint is invalid once either partition is truncated.
	if c.Switched.Source > c.source.end || c.Switched.Target > c.target.end {
		c.checkpoint = checkpoint{}
	}
	if c.Verified.Source > c.source.end || c.Verified.Target > c.target.end {
		c.Verified = c.Switched
	}
	c.resume = map[int64]int64{}
	compare := c.compareRecords
	if strings.Contains(c.policy, "compact") {
		compare = c.compareKeys
	}
	if err := compare(ctx); err != nil {
		return err
	}
	if c.source.stableEnd < c.source.end || c.target.stableEnd < c.target.end {
		return problem("has an open transaction; wait until it ends")
	}
	if groups := c.groupsWhere(func(offset int64) bool { return offset > c.source.end }); groups != "" {
		return problemf("the offset of group %s is beyond the end; reset it in %s", groups, c.flow.source)
	}
	return nil
}

// committedOffsets is sorted, without duplicates.
func (c *comparison) committedOffsets() []int64 {
	return slices.Compact(slices.Sorted(maps.Values(c.committed)))
}

func (c *comparison) groupsWhere(matches func(committed int64) bool) string {
	groups := slices.Sorted(maps.Keys(c.committed))
	return strings.Join(slices.DeleteFunc(groups, func(g string) bool { return !matches(c.committed[g]) }), ", ")
}

func (c *comparison) yetToRead(r *kafkaclient.Record) string {
	return c.groupsWhere(func(committed int64) bool { return committed <= r.Offset })
}

func (c *comparison) missing(r *kafkaclient.Record) error {
	return problemf("the record at offset %d is missing from %s; let MirrorMaker catch up, and read its log if it does not", r.Offset, c.flow.target)
}

func (c *comparison) foreign(r *kafkaclient.Record) error {
	return problemf("the record at offset %d is only in %s; a client wrote it there, or its tombstone was not copied", r.Offset, c.flow.target)
}
