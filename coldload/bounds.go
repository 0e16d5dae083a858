package coldload

import (
	"fmt"
	"math"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/streams/selection"
	"github.com/strandline/strandline/segment"
)

// Bounds narrow a read. They are applied to refs and chunk tables, so chunks without a wanted
// row are not downloaded. The zero value reads everything.
type Bounds struct {
	// To is the last position, inclusive. A scan uses only its Seq.
	To segment.Pos
	// Limit is the most rows to yield. A read that reaches it leaves its chunks with the
	// Reader for a few minutes, so that the next page does not download them again.
	Limit int
	// Since omits rows with an earlier timestamp. Rows need not be in time order.
	Since time.Time
	// Until omits rows with this timestamp or a later one.
	Until time.Time
	// PublishedOnly omits rows that are mirrored but not yet in the bucket. A shard's owner reads
	// those from its disk. Such a read also continues if the first bucket cannot be checked for newer rows.
	PublishedOnly bool

	// Watcher receives the origin of the rows in a read of one stream. It is for Strandline's own
	// servers; other programs leave it nil.
	Watcher *records.Watcher
	// Streams limits a scan to some streams. It too is for Strandline's own servers.
	Streams selection.Streams
	// Plan replaces the first query in a read of one stream, and is for those servers too. It must be
	// for the same position, and the caller must just have found it current. Its TTL counts from now.
	Plan *catalog.Plan
}

// checkEnd refuses an end without an epoch, which would precede every row of a stream.
func (b Bounds) checkEnd(stream string) error {
	if b.To.Epoch == 0 && b.To.Seq != 0 {
		return fmt.Errorf("read stream %q: %w: the end at seq %d has no epoch; set its Epoch, which starts at 1", stream, catalog.ErrInvalid, b.To.Seq)
	}
	return nil
}

// MinTime is Since as a row timestamp, clamped to the range that timestamps can have.
func (b Bounds) MinTime() int64 {
	switch {
	case b.Since.Before(time.Unix(0, math.MinInt64)):
		return math.MinInt64
	case b.Since.After(time.Unix(0, math.MaxInt64)):
		return math.MaxInt64
	}
	return b.Since.UnixNano()
}

// MaxTime is the last row timestamp before Until, clamped like MinTime.
func (b Bounds) MaxTime() int64 {
	if b.Until.IsZero() {
		return math.MaxInt64
	}
	return Bounds{Since: b.Until.Add(-time.Nanosecond)}.MinTime()
}

// timeRange is the row timestamps that a read wants, inclusive.
type timeRange struct{ first, last int64 }

func (b Bounds) times() timeRange { return timeRange{b.MinTime(), b.MaxTime()} }

func (r timeRange) contains(t int64) bool           { return r.covers(t, t) }
func (r timeRange) bounded() bool                   { return !r.covers(math.MinInt64, math.MaxInt64) }
func (r timeRange) covers(first, last int64) bool   { return r.first <= first && last <= r.last }
func (r timeRange) overlaps(first, last int64) bool { return r.first <= last && first <= r.last }

// rows is Limit, with "no limit" as a number that no read reaches.
func (b Bounds) rows() int {
	if b.Limit <= 0 {
		return math.MaxInt
	}
	return b.Limit
}

// paged reports whether another page may follow this read.
func (b Bounds) paged() bool { return b.rows() < math.MaxInt }
