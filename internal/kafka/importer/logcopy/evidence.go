package logcopy

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/strandline/strandline/internal/base/wakeup"
)

const (
	// After sharedAttempts responses without progress, a partition gets requests of its own.
	sharedAttempts = 2
	// After emptyResponses, a read fails, so that its caller frees its slots and looks up the leader again.
	emptyResponses = 8
)

// read returns a chunk that advances, unless the offset is at the end. The caller releases it.
//
// Copies and comparisons get all their records here. An offset counts as having no committed record
// only on this evidence from the partition's leader:
//
//   - A complete batch starts after it, in a response for that offset or an earlier one.
//   - A complete batch covers it without a record. Cleaners keep a batch's last offset, even in an empty batch.
//   - It is in a control batch, or in a transaction that the response lists as aborted.
//   - It is before the log start. That is kerr.OffsetOutOfRange here, and the caller decides what it means.
//
// A response that is empty or ends early shows nothing, however often it is repeated: slow tiered
// storage looks exactly like a tail that a cleaner removed. ListOffsets cannot tell them apart either,
// because timestamps need not ascend. The result is then ErrNoEvidence.
func (l *leader) read(ctx context.Context, queue *batcher[fetchQuery, chunk], q fetchQuery) (chunk, error) {
	for attempt := 1; ; attempt++ {
		q.wait = q.offset < l.end
		c, err := queue.do(ctx, l.route, q)
		if err == nil && c.mayHideDeleted() {
			c.release()
			err = kerr.OffsetOutOfRange
		}
		if err != nil {
			return chunk{}, fmt.Errorf("fetch offset %d from the %s: %w", q.offset, l.name, err)
		}
		// A high watermark that lags does not retract an end that was reported before.
		l.start, l.end = max(l.start, c.start), max(l.end, c.stable)
		c.stable = l.end
		if !c.stalled() {
			l.setWaiting(nil)
			return c, nil
		}
		err = l.noEvidence(q.offset)
		if attempt > sharedAttempts {
			l.setWaiting(err)
		}
		if attempt == emptyResponses {
			return chunk{}, err
		}
		if attempt == sharedAttempts {
			queue = l.alone
		}
		if c.partial {
			q.bytes = 0
		}
		if err := wakeup.Wait(ctx, l.pause); err != nil {
			return chunk{}, err
		}
	}
}

// mayHideDeleted reports whether a gap can stand for records that expired during the fetch.
func (c *chunk) mayHideDeleted() bool { return c.start > c.from && c.cleanedEnd > 0 }

func (l *leader) noEvidence(offset int64) error {
	advice := "check its storage and quotas"
	if l.compacted {
		advice += ", or, if compaction removed those offsets, write one record to that partition, such as a tombstone for an unused key"
	}
	return fmt.Errorf("the %s %w at offset %d, although the partition continues; %s", l.name, ErrNoEvidence, offset, advice)
}
