package cleaner

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// planPartitions are planned with one query.
	planPartitions = 250
	// cleanBatchRefs end a batch, to bound its memory.
	cleanBatchRefs = 20_000
	// statePage is how many records one catalog transaction changes.
	statePage = 1000
	// raceRetries is how often in a row a partition that lost a race is retried without a pause.
	raceRetries = 2
	// keptRaced counts the work that is repeated because another job changed its input.
	keptRaced = "raced"
)

// candidate is a partition of a compacted topic, or a stream with aborted or erased rows, during one pass.
type candidate struct {
	Partition
	*partitionMemory
	key   string
	saved []byte       // the record as the catalog has it
	slot  *catalog.Ref // the one that ended the plan

	listed int         // the refs that the plan's queries have returned
	next   segment.Pos // after the last of them

	dead   func(segment.Epoch, *segment.Row) bool // for removeDead
	erased erasedRows                             // if set, the plan has only the refs that overlap these
}

type partitionMemory struct {
	notDue     planInputs // of the last plan that found nothing to do
	nextExpiry time.Time  // when to check its tombstones again
	failed     pause
	races      int          // lost in a row
	awaited    []txn.Number // by the last cleaning
}

// pause is the backoff of a partition whose cleaning failed.
type pause struct {
	fails int
	until time.Time
}

// planInputs differ whenever a new plan could make a partition due by its dirty ratio.
type planInputs struct {
	topic.Cleaning
	version            int64
	liveFrom, eligible segment.Pos
	shards             int64 // changes with every settle and watermark
}

// shardPass is the part of a pass for the partitions of one shard of the newest epoch.
type shardPass struct {
	*pass
	id         string
	partitions []*candidate
	timing     Timing
}

func (c *pass) newCandidate(t *topic.Compacted, n int32) *candidate {
	p := &candidate{key: cleaned.Key(t.ID, n)}
	if c.memory.partitions[p.key] == nil {
		c.memory.partitions[p.key] = new(partitionMemory)
	}
	p.Topic, p.Stream.Name, p.partitionMemory, p.Outcomes = t, t.Stream(n), c.memory.partitions[p.key], c.outcomes
	return p
}

func (s *shardPass) run(ctx context.Context) error {
	if err := s.observe(ctx); err != nil {
		return err
	}
	candidates := slices.DeleteFunc(slices.Clone(s.partitions), func(p *candidate) bool { return !s.needsPlan(p) })
	var batch []*candidate
	refs := 0
	for len(candidates) > 0 {
		page := candidates[:min(planPartitions, len(candidates))]
		if err := s.planSettled(ctx, page); err != nil {
			return err
		}
		for _, p := range page {
			refs += len(p.Plan.Refs)
		}
		if batch, candidates = append(batch, page...), candidates[len(page):]; refs < cleanBatchRefs && len(candidates) > 0 {
			continue
		}
		if err := s.runBatch(ctx, batch); err != nil {
			return err
		}
		batch, refs = nil, 0
	}
	if !slices.ContainsFunc(s.partitions, func(p *candidate) bool { return p.failed.fails > 0 }) {
		s.host.SetError(s.id, nil)
	}
	return nil
}

// observe reads the records and the streams, and dates new rows.
func (s *shardPass) observe(ctx context.Context) (err error) {
	for page := range slices.Chunk(s.partitions, catalog.MaxPage) {
		keys, names, byName := make([]string, len(page)), make([]string, len(page)), map[string]*candidate{}
		for i, p := range page {
			keys[i], names[i], byName[p.Stream.Name] = p.key, p.Stream.Name, p
		}
		records, err := cleaned.Load(ctx, s.state, keys)
		if err != nil {
			return err
		}
		for i, p := range page {
			p.Progress = records[i]
			if p.saved, err = json.Marshal(&p.Progress); err != nil {
				return err
			}
		}
		streams, err := s.Catalog.FindStreams(ctx, names)
		if err != nil {
			return err
		}
		for _, stream := range streams {
			byName[stream.Name].Stream = stream
		}
	}
	s.timing = Timing{Next: s.cfg.Period, TombstoneLag: s.cfg.TombstoneLag}
	if s.timing.Now, err = s.trustedNow(ctx); err != nil {
		return err
	}
	for _, p := range s.partitions {
		p.Observe(s.timing)
	}
	return s.save(ctx, s.partitions)
}

// trustedNow is the catalog's clock. After a step, cleaning pauses as deletion does.
func (s *shardPass) trustedNow(ctx context.Context) (time.Time, error) {
	now, err := s.Catalog.Now(ctx)
	if err == nil {
		err = s.host.CheckClocks(ctx)
	}
	return now, err
}

// save writes the records that have changed. It fails after a failover of the database, which may
// have lost the commits that they describe.
func (s *shardPass) save(ctx context.Context, partitions []*candidate) error {
	for page := range slices.Chunk(partitions, statePage) {
		var changed []*candidate
		var changes []catalog.StateChange
		for _, p := range page {
			value, err := json.Marshal(&p.Progress)
			if err != nil {
				return err
			}
			if !bytes.Equal(value, p.saved) {
				changed, changes = append(changed, p), append(changes, catalog.StateChange{Key: p.key, Value: value, Expect: p.Version})
			}
		}
		if len(changes) == 0 {
			continue
		}
		records, err := s.state.UpdateState(ctx, changes...)
		if err != nil {
			return fmt.Errorf("save the progress of cleaning: %w", err)
		}
		for i, p := range changed {
			p.Version, p.saved = records[i].Version, changes[i].Value
		}
	}
	return nil
}

func (s *shardPass) needsPlan(p *candidate) bool {
	switch {
	case s.until(p.failed.until) > 0:
		return false
	case slices.ContainsFunc(p.awaited, func(n txn.Number) bool { return s.outcomes.Of(n) == txn.Open }):
		return false
	case p.Reason != NotDue, !p.DueSince.IsZero(), s.mayExpire(p), p.failed.fails > 0:
		return true
	}
	return p.Through.Less(p.Eligible.Last) && p.notDue != s.inputsOf(p)
}

func (s *shardPass) inputsOf(p *candidate) planInputs {
	in := planInputs{Cleaning: p.Topic.Cleaning, version: p.Version, liveFrom: p.Stream.LiveFrom}
	if p.Topic.MinLag > 0 {
		in.eligible = p.Eligible.Last
	}
	for _, e := range s.epochs {
		if row := s.chains[segment.Chain{Epoch: e.Epoch, Shard: segment.ShardOf(p.Stream.Name, e.Shards)}]; row != nil {
			if in.shards += row.TransitSince.UnixMicro() + int64(row.WatermarkSeq); row.TransitBytes == 0 {
				in.shards += int64(row.AbsorbedEnd)
			}
		}
	}
	// A slot that cannot be settled hides the progress of later ones.
	in.shards += s.timing.Now.Truncate(s.readGrace()).Unix()
	return in
}

func (s *shardPass) readGrace() time.Duration {
	return s.settings.ReadGrace.Deleting(s.timing.Now, catalog.DefaultReadGrace)
}

// runBatch cleans those of the planned partitions that are due.
func (s *shardPass) runBatch(ctx context.Context, planned []*candidate) error {
	expiry := s.expireTombstones(ctx, planned) // cleaning continues without it
	due := slices.DeleteFunc(slices.Clone(planned), func(p *candidate) bool { return p.Err != nil || !p.Schedule(s.timing.Now, p.slot) })
	err := s.save(ctx, planned)
	if err == nil && len(due) > 0 {
		err = s.clean(ctx, due)
	}
	for _, p := range planned {
		if p.Reason == NotDue && p.Err == nil {
			p.notDue = s.inputsOf(p)
		}
		if s.noteResult(ctx, p); p.Err == nil {
			p.awaited = p.Awaited
		}
		p.Partition = Partition{Progress: p.Progress} // frees the plan and the marks
	}
	return errors.Join(err, expiry)
}

// noteResult pauses a partition that failed, so that it does not hold up the others.
func (s *shardPass) noteResult(ctx context.Context, p *candidate) {
	switch {
	case ctx.Err() != nil:
	case p.Err == nil:
		p.failed = pause{}
	case errors.Is(p.Err, catalog.ErrConflict):
		s.host.CountKept(keptRaced)
		if p.races++; p.races <= raceRetries {
			s.again()
		}
		return
	default:
		err := fmt.Errorf("clean stream %q: %w", p.Stream.Name, p.Err)
		s.Logger.Warn("cleaning a compacted partition failed and will be retried", "stream", p.Stream.Name, "error", p.Err)
		s.host.SetError(s.id, err)
		s.host.CheckForLoss(ctx, err)
		p.failed = pause{p.failed.fails + 1, s.Clock().Add(objstore.Backoff(p.failed.fails, s.cfg.Backoff, s.cfg.BackoffMax, err))}
	}
	p.races = 0
}

// passWithin asks for the next pass before its schedule.
func (c *pass) passWithin(d time.Duration) {
	d = max(d, time.Nanosecond)
	if c.result.Within == 0 || d < c.result.Within {
		c.result.Within = d
	}
}

// again makes the next pass follow at once.
func (c *pass) again() {
	c.result.Worked++
	c.result.Again = true
}
