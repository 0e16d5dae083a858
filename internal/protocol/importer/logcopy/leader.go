package logcopy

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
)

// A read accepts that a broker has nothing to return after this many empty responses.
const emptyResponses = 3

// leader reads one partition from one broker, in one leader epoch.
type leader struct {
	*cluster
	route
	pause time.Duration // after an empty response
	// silentTail is set for a compacted source. Its cleaner can remove the last batches entirely.
	silentTail bool
	// start and end are the log start and the last stable offset, as last reported.
	start, end int64
}

func (l *leader) offset(ctx context.Context, timestamp int64) (int64, error) {
	offset, err := l.offsets.do(ctx, l.route, timestamp)
	if err != nil {
		return 0, fmt.Errorf("list the offsets of the %s: %w", l.name, err)
	}
	return offset, nil
}

func (l *leader) loadBounds(ctx context.Context) (err error) {
	if l.start, err = l.offset(ctx, earliest); err != nil {
		return err
	}
	l.end, err = l.offset(ctx, latest)
	return err
}

// read returns a chunk that advances, unless the offset is at the end. The caller releases it.
//
// Kafka returns at least one batch to the first partition that has any, so an empty response before
// the last stable offset shows a cleaned tail. A slow read of tiered storage looks the same, but
// compacted topics cannot be tiered.
func (l *leader) read(ctx context.Context, queue *batcher[fetchQuery, chunk], q fetchQuery) (chunk, error) {
	var emptyUntil int64
	for attempt := 1; ; attempt++ {
		q.wait = q.offset < l.end && !l.silentTail
		c, err := queue.do(ctx, l.route, q)
		if err != nil {
			return chunk{}, fmt.Errorf("fetch offset %d from the %s: %w", q.offset, l.name, err)
		}
		l.start, l.end = max(l.start, c.start), c.stable
		if !c.stalled() {
			return c, nil
		}
		if attempt == 1 || c.stable < emptyUntil {
			emptyUntil = c.stable
		}
		if c.partial || !l.silentTail {
			emptyUntil = q.offset
		}
		if attempt == emptyResponses {
			if c.skipTo(emptyUntil); c.stalled() {
				return chunk{}, fmt.Errorf("the %s returns no records at offset %d, although the partition ends at %d", l.name, q.offset, c.stable)
			}
			return c, nil
		}
		if err := wakeup.Wait(ctx, l.pause); err != nil {
			return chunk{}, err
		}
	}
}
