package cleaner

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// erasedItem names this work among the failures of the duty.
	erasedItem = "erased rows"
	// maxRetried keeps the record of an erasure.Progress below catalog.MaxStateValue.
	maxRetried = 40_000
)

// erasedMemory only saves work.
type erasedMemory struct {
	tried    uint64 // the serial of the last round
	failed   pause
	nextDrop time.Time
}

// erasedRows are some erased rows of one stream.
type erasedRows map[segment.Epoch]erasure.Seqs

// erasedRound is one attempt to rewrite all refs that may still serve erased rows.
type erasedRound struct {
	*shardPass // for the clock and the graces; it has no partitions
	rows       map[erasure.Tag]erasedRows
	retry      []erasure.Tag
	failure    error // a conflict only if every failure is one
}

// removeErased replaces erased rows with gaps, and makes their old copies due (I17).
func (c *pass) removeErased(ctx context.Context) error {
	head, err := erasure.LoadHead(ctx, c.state)
	if err != nil {
		return err
	}
	if head.Serial == 0 {
		c.host.SetError(erasedItem, nil)
		return nil
	}
	progress, version, err := erasure.LoadProgress(ctx, c.state)
	if err != nil {
		return err
	}
	if head.ExceedsBound() {
		c.reportErasing(ctx, c.dropOldPositions(ctx, &progress))
	}
	m := &c.memory.erased
	if progress.Done() >= head.Serial {
		m.failed = pause{}
		c.host.SetError(erasedItem, nil)
		return nil
	}
	if wait := c.until(m.failed.until); wait > 0 && m.tried == head.Serial {
		c.passWithin(wait)
		return nil
	}
	r := &erasedRound{shardPass: &shardPass{pass: c}}
	if err = r.run(ctx, &progress, head.Serial); err == nil {
		err = r.saveProgress(ctx, progress, version, head.Serial)
	}
	m.tried = head.Serial
	return r.pauseAfter(cmp.Or(err, r.failure))
}

// pauseAfter schedules the next round, and returns the failure unless it is a lost race.
func (r *erasedRound) pauseAfter(failure error) error {
	m := &r.memory.erased
	if failure == nil {
		m.failed = pause{}
		r.host.SetError(erasedItem, nil)
		return nil
	}
	raced, longest := errors.Is(failure, catalog.ErrConflict), r.cfg.BackoffMax
	if !objread.IsLost(failure) { // only damage makes a retry download anything twice
		longest = min(longest, max(erasure.CheckEvery(r.readGrace()), r.cfg.Backoff))
	}
	wait := objstore.Backoff(m.failed.fails, r.cfg.Backoff, longest, failure)
	if raced && m.failed.fails < raceRetries {
		wait = 0
		r.again()
	}
	m.failed = pause{m.failed.fails + 1, r.Clock().Add(wait)}
	r.passWithin(wait)
	if raced {
		r.host.CountKept(keptRaced)
		return nil
	}
	return failure
}

func (r *erasedRound) run(ctx context.Context, progress *erasure.Progress, serial uint64) error {
	if err := r.begin(ctx); err != nil {
		return err
	}
	r.rows = map[erasure.Tag]erasedRows{}
	lastRows := map[segment.Chain][]segment.Seq{}
	for _, chain := range slices.SortedFunc(maps.Keys(r.chains), segment.CompareChains) {
		entries, err := erasure.Entries(ctx, r.state, chain)
		if err != nil {
			return err
		}
		entries = slices.DeleteFunc(entries, func(e erasure.Entry) bool {
			return e.Serial > serial || e.Serial <= progress.DoneFor(e.Stream)
		})
		mask := erasure.MaskOf(entries)
		for i := range entries {
			tag := entries[i].Stream
			if r.rows[tag] == nil {
				r.rows[tag] = erasedRows{}
			}
			r.rows[tag][chain.Epoch], lastRows[chain] = mask.OfTag(tag), []segment.Seq{mask.Last()}
		}
	}
	// Slots take a read grace longer to delete than other objects, so they do not wait for the rewrite.
	if err := r.host.ExpireSlots(ctx, lastRows, true); err != nil {
		return err
	}
	// A stream that the catalog has forgotten has no refs.
	streams, err := erasure.FindTagged(ctx, r.Catalog, func(tag erasure.Tag) bool { return r.rows[tag] != nil })
	if err != nil {
		return err
	}
	shards := map[segment.Shard][]string{}
	for i := range streams {
		shard := segment.ShardOf(streams[i].Name, r.epochs[len(r.epochs)-1].Shards)
		shards[shard] = append(shards[shard], streams[i].Name)
	}
	for _, shard := range slices.Sorted(maps.Keys(shards)) {
		if err := r.rewriteShard(ctx, shard, shards[shard]); err != nil {
			return err
		}
	}
	return nil
}

// begin reads the settings, the chains and the clock.
func (s *shardPass) begin(ctx context.Context) (err error) {
	if err := s.load(ctx); err != nil {
		return err
	}
	s.timing.Now, err = s.trustedNow(ctx)
	return err
}

// rewriteShard makes the shared packs due last, because their gc would race with the later batches.
func (r *erasedRound) rewriteShard(ctx context.Context, shard segment.Shard, names []string) error {
	packs := map[string]int64{}
	for page := range slices.Chunk(names, planPartitions) {
		s := &shardPass{pass: r.pass, id: fmt.Sprint("shard ", shard), timing: r.timing}
		for _, name := range page {
			s.partitions = append(s.partitions, r.rows[erasure.TagOf(name)].candidate(name))
		}
		err := s.removeDead(ctx)
		if err != nil && !errors.Is(err, catalog.ErrConflict) {
			return err
		}
		for _, p := range s.partitions {
			if failure := cmp.Or(err, p.Err); failure != nil {
				r.noteFailure(ctx, p.Stream.Name, failure)
				continue
			}
			r.noteRewritten(p, packs)
		}
	}
	// After a crash here, the receipt's search of the buckets makes these packs due.
	for _, key := range slices.Sorted(maps.Keys(packs)) {
		if _, err := r.expediteTracked(ctx, key, packs[key]); err != nil {
			return err
		}
	}
	return nil
}

func (rows erasedRows) candidate(stream string) *candidate {
	p := &candidate{partitionMemory: new(partitionMemory), erased: rows}
	p.dead = func(epoch segment.Epoch, row *segment.Row) bool { return rows[epoch].Has(row.Seq) }
	epochs := slices.Sorted(maps.Keys(rows))
	oldest, newest := epochs[0], epochs[len(epochs)-1]
	first, _, _ := rows[oldest].Next(1)
	p.After, p.Through = segment.Pos{Epoch: oldest, Seq: first - 1}, segment.Pos{Epoch: newest, Seq: rows[newest].Last()}
	p.Stream.Name, p.Reason = stream, ByErasure
	return p
}

// keepErased returns the settled refs that overlap erased rows, and notes the first such slot. The
// plan continues after it, so that a slot that cannot be settled does not keep the rows in other objects.
func (p *candidate) keepErased(refs []catalog.Ref) []catalog.Ref {
	refs = slices.DeleteFunc(refs, func(r catalog.Ref) bool { return !p.erased[r.Epoch].Overlaps(r.First, r.Last) })
	isSlot := func(r catalog.Ref) bool { return r.IsSlot() }
	if i := slices.IndexFunc(refs, isSlot); i >= 0 && p.slot == nil {
		p.slot = new(refs[i])
	}
	return slices.DeleteFunc(refs, isSlot)
}

func (r *erasedRound) noteRewritten(p *candidate, packs map[string]int64) {
	if p.DeadRows() == 0 {
		return
	}
	r.host.Count("erased rows removed", p.DeadRows())
	r.result.Worked++
	for i := range p.refs {
		if ref := &p.Plan.Refs[i]; p.refs[i].dead > 0 && ref.Kind == catalog.RefPack {
			packs[ref.Key] += ref.Stored
		}
	}
}

func (r *erasedRound) noteFailure(ctx context.Context, stream string, err error) {
	r.retry = append(r.retry, erasure.TagOf(stream))
	if r.failure != nil && !errors.Is(r.failure, catalog.ErrConflict) {
		return
	}
	r.failure = fmt.Errorf("rewrite stream %q: %w", stream, err)
	if !errors.Is(err, catalog.ErrConflict) {
		r.host.CheckForLoss(ctx, r.failure)
	}
}

// saveProgress is the last step of a round, so a crash only repeats the round. It fails after a
// failover of the database, which may have lost the round's commits.
func (r *erasedRound) saveProgress(ctx context.Context, before erasure.Progress, version int64, serial uint64) error {
	if len(r.retry) > maxRetried {
		return nil
	}
	p := erasure.Progress{Serial: serial, Since: before.Since}
	if len(r.retry) > 0 {
		p.Retry, p.RetryAfter, p.Cause = slices.Sorted(slices.Values(r.retry)), serial, causeOf(r.failure)
	}
	for _, tag := range p.Retry {
		p.RetryAfter = min(p.RetryAfter, before.DoneFor(tag))
	}
	if p.Since.IsZero() {
		now, err := r.trustedNow(ctx)
		if err != nil {
			return err
		}
		p.Since = now
	}
	value, err := json.Marshal(&p)
	if err != nil {
		return err
	}
	_, err = r.state.UpdateState(ctx, catalog.StateChange{Key: erasure.ProgressKey, Value: value, Expect: version})
	return err
}

// causeOf describes a failure without its text, which can name a stream.
func causeOf(failure error) string {
	switch {
	case errors.Is(failure, errUnsettled):
		return "a slot with erased rows is not compacted yet"
	case errors.Is(failure, catalog.ErrConflict):
		return "another job changed an object with erased rows, so its rewrite is repeated"
	case objread.IsLost(failure):
		return "an object with erased rows is missing or corrupt, and cannot be rewritten; run strandline fsck"
	}
	return "rewriting an object with erased rows failed and will be retried; see strandline status"
}
