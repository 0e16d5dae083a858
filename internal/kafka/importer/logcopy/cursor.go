package logcopy

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

const (
	// A cursor sizes its fetches for usualDigests records, and fetches those beyond maxDigests again.
	usualDigests, maxDigests = 4096, 12288
	minCursorBytes           = 128 << 10
	// noOffset is the offset after a cursor's last record, and the limit of one that reads to the log's end.
	noOffset = math.MaxInt64
)

// digest stands for a record in comparisons.
type digest struct {
	offset                         int64
	key, content                   uint64
	keyless, tombstone, appendTime bool
}

func digestOf(b *batch, r *kmsg.Record) digest {
	timestamp := b.FirstTimestamp + r.TimestampDelta64
	if b.has(appendTimeBit) {
		timestamp = b.MaxTimestamp
	}
	key, fields := kafkaclient.DigestRecord(r.Key, r.Value, r.Headers)
	return digest{
		offset: b.FirstOffset + int64(r.OffsetDelta), key: key.Short(), content: fields.Short() ^ uint64(timestamp),
		keyless: r.Key == nil, tombstone: r.Value == nil, appendTime: b.has(appendTimeBit),
	}
}

// cursor reads the committed records of a range, except those that are trimmed meanwhile.
type cursor struct {
	log         *leader
	decoders    slots
	next, limit int64 // what is left to fetch
	bytes       int   // of the next fetch
	digests     []digest
	consumed    int
	onFetch     func()
}

func (c *cursor) peek(ctx context.Context) (digest, error) {
	for c.consumed == len(c.digests) {
		if c.next = max(c.next, c.log.start); c.next >= c.limit {
			return digest{offset: noOffset}, nil
		}
		if err := c.log.retry(ctx, func() error { return c.fill(ctx) }); err != nil {
			return digest{}, err
		}
		c.onFetch()
	}
	return c.digests[c.consumed], nil
}

func (c *cursor) advance() { c.consumed++ }

func (c *cursor) fill(ctx context.Context) error {
	got, err := c.log.read(ctx, c.log.checks, fetchQuery{offset: c.next, bytes: max(c.bytes, minCursorBytes)})
	if errors.Is(err, kerr.OffsetOutOfRange) && c.log.loadBounds(ctx) == nil && c.log.start > c.next {
		return nil
	}
	if err != nil {
		return err
	}
	defer got.release()
	if c.limit == noOffset && got.next >= got.stable {
		c.limit = got.next
	} else if got.next == got.from {
		return fmt.Errorf("the %s ends at offset %d, before the expected %d", c.log.name, got.stable, c.limit)
	}
	if err := c.decoders.acquire(ctx); err != nil {
		return err
	}
	defer c.decoders.release()
	if c.bytes = turnBytes; got.records > 0 {
		c.bytes = int(min(int64(len(got.data))*usualDigests/got.records, turnBytes))
	}
	if err := c.decode(&got); err != nil {
		return fmt.Errorf("%w in the %s after offset %d: %w", errCorrupt, c.log.name, got.from, err)
	}
	return nil
}

func (c *cursor) decode(got *chunk) error {
	c.digests, c.consumed, c.next = c.digests[:0], 0, min(got.next, c.limit)
	for data := got.data; ; {
		entry, rest, err := cutEntry(data)
		if entry == nil {
			return err
		}
		b, err := parseBatch(entry)
		if err != nil || b.FirstOffset >= c.next {
			return err
		}
		err = b.each(func(r *kmsg.Record) {
			switch offset := b.FirstOffset + int64(r.OffsetDelta); {
			case offset < got.from || offset >= c.next:
			case len(c.digests) == maxDigests:
				c.next = offset
			default:
				c.digests = append(c.digests, digestOf(&b, r))
			}
		})
		if data = rest; err != nil {
			return err
		}
	}
}
