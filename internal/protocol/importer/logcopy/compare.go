package logcopy

import (
	"context"
	"fmt"
	"math"
)

// comparison is one pass over a range of both logs. A record may be missing from a log only if it
// is before that log's start, or compaction explains it.
type comparison struct {
	equal          int64 // records
	spec           Topic
	source, target cursor
	unexplained    *keySet
}

// compare checks the offsets from an offset up to s.next. No span may be in flight.
func (s *session) compare(ctx context.Context, from int64) (equal int64, _ error) {
	if from = max(from, s.source.start, s.target.start); from >= s.next {
		return 0, nil
	}
	if err := s.copier.comparisons.acquire(ctx); err != nil {
		return 0, err
	}
	defer s.copier.comparisons.release()
	keys := &keySet{offsets: map[uint64]loneRecord{}, high: math.MaxUint64, limit: s.copier.tuning.keys, large: s.copier.largeKeySets}
	defer keys.close()
	s.target.end = s.next
	for {
		c := comparison{spec: s.topic.config(), unexplained: keys}
		c.source = cursor{log: s.source, decoders: s.copier.decoders, next: from, limit: s.next}
		c.target = cursor{log: s.target, decoders: s.copier.decoders, next: from, limit: s.next}
		if err := c.run(ctx); err != nil || !keys.nextRange() {
			return c.equal, err
		}
	}
}

func (c *comparison) run(ctx context.Context) error {
	if err := c.merge(ctx); err != nil {
		return err
	}
	if offset, found := c.unexplained.first(inSource, c.target.log.start); found {
		return loneRecord{offset, inSource}.difference()
	}
	// The source's cleaner also knows the records that are not copied yet.
	for c.source.limit = noOffset; len(c.unexplained.offsets) > 0; c.source.advance() {
		later, err := c.source.peek(ctx)
		if err != nil {
			return err
		}
		if later.offset == noOffset {
			break
		}
		c.unexplained.remove(later.key)
	}
	if offset, found := c.unexplained.first(inTarget, c.source.log.start); found {
		return fmt.Errorf("%w at offset %d: the target has a key that the source has deleted. Its tombstone expired before it was copied (see delete.retention.ms), or the source was truncated", errDifferent, offset)
	}
	return nil
}

func (c *comparison) merge(ctx context.Context) error {
	for {
		original, err := c.source.peek(ctx)
		if err != nil {
			return err
		}
		copied, err := c.target.peek(ctx)
		switch {
		case err != nil:
		case original.offset < copied.offset:
			c.source.advance()
			err = c.addLone(ctx, original, inSource, c.target.log.start)
		case copied.offset < original.offset:
			c.target.advance()
			err = c.addLone(ctx, copied, inTarget, c.source.log.start)
		case original.offset == noOffset:
			return nil
		case original != copied:
			err = fmt.Errorf("%w at offset %d: the source has another record than the target, as after a truncation", errDifferent, copied.offset)
		default:
			c.source.advance()
			c.target.advance()
			c.equal++
			c.unexplained.remove(copied.key)
		}
		if err != nil {
			return err
		}
	}
}

// addLone handles a record that only one side has.
func (c *comparison) addLone(ctx context.Context, d digest, where side, otherStart int64) error {
	earlier, pending := c.unexplained.offsets[d.key]
	c.unexplained.remove(d.key)
	lone := loneRecord{d.offset, where}
	switch {
	case d.offset < otherStart:
		return nil
	case !c.spec.Compacted:
		return lone.difference()
	case d.keyless: // cleaners drop these
		return nil
	case d.tombstone && where == inTarget:
		return nil
	}
	valueSurvives := pending && earlier.where == inTarget
	if d.tombstone && !valueSurvives && c.spec.tombstonesMayExpire(c.spec.State.Started) {
		return nil
	}
	return c.unexplained.add(ctx, d.key, lone)
}

type side bool

const inSource, inTarget side = false, true

// loneRecord is a record that only one side has.
type loneRecord struct {
	offset int64
	where  side
}

func (r loneRecord) difference() error {
	if r.where == inSource {
		return fmt.Errorf("%w at offset %d: the target lacks the source's record", errDifferent, r.offset)
	}
	return fmt.Errorf("%w at offset %d: the source lacks the target's record, as after a truncation", errDifferent, r.offset)
}
