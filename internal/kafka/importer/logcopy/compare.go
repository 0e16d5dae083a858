package logcopy

import (
	"context"
	"fmt"
	"math"
)

// logPair is a partition in both clusters.
type logPair struct {
	spec           Topic
	source, target *leader
	// found collects all differences. If it is nil, the first one is an error.
	found   differences
	onFetch func()
	// uncheckedFrom is where holes may begin that no comparison has checked.
	uncheckedFrom int64
}

// logs returns the session's partition. No span may be in flight.
func (s *session) logs() logPair {
	s.target.end = s.next
	var fetches int64
	onFetch := func() {
		fetches++
		s.update(func(st *status) { st.checkFetches = max(st.checkFetches, fetches) })
	}
	logs := logPair{spec: s.topic.config(), source: s.source, target: s.target, onFetch: onFetch, uncheckedFrom: noOffset}
	if st := s.status(); st.Known { // otherwise this is the first seam, and its holes are checked afterwards
		logs.uncheckedFrom = st.uncheckedFrom
	}
	return logs
}

// patient returns a pair that follows changes of leader, so that a long comparison does not start
// again. The original keeps its leader epochs, so a session still ends before it copies more.
func (p logPair) patient() logPair {
	p.source, p.target = new(*p.source), new(*p.target)
	p.source.retries, p.target.retries = patientRetries, patientRetries
	return p
}

// compare checks the offsets from an offset up to s.next. No span may be in flight.
func (s *session) compare(ctx context.Context, from int64) (equal int64, _ error) {
	return s.copier.compare(ctx, s.logs(), from, s.next)
}

// compare checks the offsets in [from, to) that neither log has deleted.
func (c *Copier) compare(ctx context.Context, logs logPair, from, to int64) (equal int64, _ error) {
	from = max(from, logs.source.start, logs.target.start)
	if from >= to {
		return 0, nil
	}
	if err := c.comparisons.acquire(ctx); err != nil {
		return 0, err
	}
	defer c.comparisons.release()
	keys := &keySet{offsets: map[uint64]loneRecord{}, high: math.MaxUint64, limit: c.tuning.keys, large: c.largeKeySets}
	defer keys.close()
	for {
		pass := comparison{logPair: logs, from: from, to: to, decoders: c.decoders, unexplained: keys}
		if err := pass.run(ctx); err != nil || !keys.nextRange() {
			return pass.equal, err
		}
	}
}

// comparison is one pass over a range of both logs. A record may be missing from a log only if it
// is before that log's start, or compaction explains it.
type comparison struct {
	logPair
	from, to    int64
	decoders    slots
	unexplained *keySet
	equal       int64 // records
	equalEnd    int64 // the offset after the last of them
}

func (c *comparison) open(log *leader, from, limit int64) *cursor {
	return &cursor{log: log, decoders: c.decoders, next: from, limit: limit, onFetch: c.onFetch}
}

func (c *comparison) run(ctx context.Context) error {
	if err := c.merge(ctx); err != nil {
		return err
	}
	if err := c.explainTombstones(ctx); err != nil {
		return err
	}
	// Each cleaner also knows the records after the range.
	if err := c.explainByLater(ctx, c.open(c.target, c.to, c.target.end)); err != nil {
		return err
	}
	if err := c.reportUnexplained(inSource, c.target.start); err != nil {
		return err
	}
	if err := c.explainByLater(ctx, c.open(c.source, c.to, noOffset)); err != nil {
		return err
	}
	return c.reportUnexplained(inTarget, c.source.start)
}

func (c *comparison) merge(ctx context.Context) error {
	source, target := c.open(c.source, c.from, c.to), c.open(c.target, c.from, min(c.to, c.target.end))
	for {
		original, err := source.peek(ctx)
		if err != nil {
			return err
		}
		copied, err := target.peek(ctx)
		switch {
		case err != nil:
		case original.offset < copied.offset:
			source.advance()
			err = c.addLone(ctx, original, inSource, c.target.start)
		case copied.offset < original.offset:
			target.advance()
			err = c.addLone(ctx, copied, inTarget, c.source.start)
		case original.offset == noOffset:
			return nil
		default:
			source.advance()
			target.advance()
			err = c.addPair(original, copied)
		}
		if err != nil {
			return err
		}
	}
}

// addPair handles an offset at which both sides have a record.
func (c *comparison) addPair(original, copied digest) error {
	c.unexplained.remove(copied.key)
	if original == copied {
		c.equal++
		c.equalEnd = copied.offset + 1
		return nil
	}
	return c.reportOnce(differenceKey{Changed, c.equalEnd}, copied.offset)
}

// reportOnce reports a difference that every pass finds.
func (c *comparison) reportOnce(key differenceKey, offset int64) error {
	if firstPass := c.unexplained.low == 0; !firstPass && c.found != nil {
		return nil
	}
	return c.report(key, offset)
}

// addLone handles a record that only one side has.
func (c *comparison) addLone(ctx context.Context, d digest, where side, otherStart int64) error {
	c.unexplained.remove(d.key)
	lone := loneRecord{offset: d.offset, after: c.equalEnd, where: where}
	switch {
	case d.offset < otherStart:
		return nil
	case !c.spec.Compacted:
		return c.report(lone.key(), lone.offset)
	case d.keyless && where == inSource: // Strandline never cleans these
		return c.reportOnce(lone.key(), lone.offset)
	case d.keyless: // Kafka's cleaner drops these
		return nil
	case d.tombstone && where == inTarget:
		return nil
	}
	lone.mayHaveExpired = d.tombstone && c.spec.tombstonesMayExpire(c.spec.State.Started)
	return c.unexplained.add(ctx, d.key, lone)
}

// explainTombstones accepts that the target has removed a tombstone only if the key has no value there.
func (c *comparison) explainTombstones(ctx context.Context) error {
	var last int64
	for _, r := range c.unexplained.offsets {
		if r.mayHaveExpired {
			last = max(last, r.offset)
		}
	}
	from := c.from
	if last >= c.uncheckedFrom { // the value of a skipped tombstone can precede the range
		from = c.target.start
	}
	for earlier := c.open(c.target, from, min(last, c.target.end)); ; earlier.advance() {
		d, err := earlier.peek(ctx)
		if err != nil {
			return err
		}
		if d.offset == noOffset {
			break
		}
		if r := c.unexplained.offsets[d.key]; r.mayHaveExpired {
			r.valueSurvives = !d.tombstone
			c.unexplained.offsets[d.key] = r
		}
	}
	for key, r := range c.unexplained.offsets {
		if r.mayHaveExpired && !r.valueSurvives {
			c.unexplained.remove(key)
		}
	}
	return nil
}

// explainByLater forgets the lone records that later ones replace.
func (c *comparison) explainByLater(ctx context.Context, later *cursor) error {
	for ; len(c.unexplained.offsets) > 0; later.advance() {
		d, err := later.peek(ctx)
		if err != nil || d.offset == noOffset {
			return err
		}
		c.unexplained.remove(d.key)
	}
	return nil
}

func (c *comparison) reportUnexplained(where side, otherStart int64) error {
	for _, r := range c.unexplained.take(where, otherStart) {
		if err := c.report(r.key(), r.offset); err != nil {
			return err
		}
	}
	return nil
}

func (c *comparison) report(key differenceKey, offset int64) error {
	if c.found != nil {
		c.found.add(key, offset)
		return nil
	}
	var detail string
	switch {
	case key.kind == Missing:
		detail = "the target lacks the source's record"
	case key.kind == Changed:
		detail = "the source has another record than the target, as after a truncation"
	case c.spec.Compacted:
		detail = "the target has a key that the source has deleted. Its tombstone expired before it was copied (see delete.retention.ms), or the source was truncated"
	default:
		detail = "the source lacks the target's record, as after a truncation"
	}
	return fmt.Errorf("%w at offset %d: %s", errDifferent, offset, detail)
}

type side bool

const inSource, inTarget side = false, true

// loneRecord is a record that only one side has.
type loneRecord struct {
	offset int64
	after  int64 // comparison.equalEnd when it was found
	where  side
	// These describe a tombstone of the source; see explainTombstones.
	mayHaveExpired, valueSurvives bool
}

func (r loneRecord) key() differenceKey {
	if r.where == inSource {
		return differenceKey{Missing, r.after}
	}
	return differenceKey{Extra, r.after}
}
