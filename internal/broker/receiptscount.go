package broker

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// exactCountTime limits how long a purge waits for other writers, and how long it reads the bucket, for an exact count.
const exactCountTime = 5 * time.Second

// rowCounter counts the rows of a purge. It never fails, but estimates instead.
type rowCounter struct {
	session   *Session
	describer *streamops.Describer // nil if the process manages no streams
	readTime  time.Duration        // that is left

	rows      uint64
	estimated bool
}

func (s *Session) newRowCounter() *rowCounter {
	c := &rowCounter{session: s, readTime: s.Delays().ForBoth(exactCountTime)}
	if s.streams != nil {
		c.describer = s.streams.NewDescriber()
	}
	return c
}

// ReferToWriter returns a *localtier.NotOwnerError if this process is a command and can ask a running
// writer. Only a writer can have the others publish their rows.
func (s *Session) ReferToWriter(ctx context.Context) error {
	if s.role != RoleCommand {
		return nil
	}
	holders, err := s.holders(ctx, nil)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(holders, s.mayAsk); i >= 0 {
		return holders[i].referral("")
	}
	return nil
}

// publish tries to bring every acknowledged row into the catalog, where it can be counted.
func (c *rowCounter) publish(ctx context.Context) {
	s := c.session
	ctx, cancel := context.WithTimeout(ctx, s.Delays().ForBoth(exactCountTime))
	defer cancel()
	if s.writer == nil {
		holders, err := s.holders(ctx, nil)
		c.estimated = err != nil || len(holders) > 0
		return
	}
	skipped, err := s.flushAll(ctx, FlushScope{})
	c.estimated = err != nil || len(skipped) > 0
}

// add counts the streams' live rows, or those before a position that is neither nil nor zero.
func (c *rowCounter) add(ctx context.Context, page []catalog.Stream, before *segment.Pos) {
	details, described := c.describe(ctx, page)
	for i := range page {
		s, end := &page[i], page[i].Last.Next()
		partial := before != nil && *before != segment.Pos{} && before.Less(end)
		if partial {
			end = *before
		}
		rows := uint64(max(details[i].Rows, 0))
		switch exact := described && !partial && !details[i].Estimated && !details[i].Partial; {
		case !s.LiveFrom.Less(end):
		case exact:
			c.rows += rows
		default:
			c.rows += c.countOr(ctx, s.Name, end, rows)
		}
	}
}

func (c *rowCounter) describe(ctx context.Context, page []catalog.Stream) (_ []streamops.Details, ok bool) {
	if c.describer != nil {
		if details, err := c.describer.Describe(ctx, page); err == nil {
			return details, true
		}
	}
	return make([]streamops.Details, len(page)), false
}

// subtractRemaining follows a trim by time, before which add has counted the whole stream.
func (c *rowCounter) subtractRemaining(ctx context.Context, counted *catalog.Stream) {
	now, err := c.session.catalog.Stream(ctx, counted.Name)
	switch {
	case err != nil:
		c.estimated = true
	case now.LiveFrom == counted.LiveFrom:
		c.rows = 0
	case !counted.Last.Less(now.LiveFrom):
		details, _ := c.describe(ctx, []catalog.Stream{now})
		c.rows -= min(c.rows, c.countOr(ctx, now.Name, counted.Last.Next(), uint64(max(details[0].Rows, 0))))
	}
}

// countOr counts a stream's live rows before a position from the refs, and reads only the chunks
// whose number of rows they do not give.
func (c *rowCounter) countOr(ctx context.Context, stream string, before segment.Pos, estimate uint64) uint64 {
	if c.readTime <= 0 {
		c.estimated = true
		return estimate
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, c.readTime)
	defer cancel()
	bounds := coldload.Bounds{To: segment.Pos{Epoch: before.Epoch, Seq: max(before.Seq, 1) - 1}, PublishedOnly: true}
	_, rows, err := c.session.reader.TailStart(ctx, stream, segment.Pos{}, bounds, math.MaxInt)
	c.readTime -= time.Since(began)
	if err != nil {
		c.estimated = true
		return estimate
	}
	return uint64(max(rows, 0))
}
