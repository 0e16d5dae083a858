package cleaner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// clean rewrites due partitions without their dead rows, and records how far they are cleaned.
func (s *shardPass) clean(ctx context.Context, due []*candidate) error {
	s.showDue(due)
	r, err := s.host.Rewrite(ctx, cleaned.Batch{
		Holder: catalog.Holder{Duty: Duty, ID: s.id, Owner: s.ID},
		Decide: func(ctx context.Context, scan cleaned.Scanner) ([]cleaned.Rewrite, error) {
			return s.decide(ctx, scan, due)
		},
		Allow: func(ctx context.Context) error { return s.checkTopics(ctx, due) },
	})
	if r.Idle != "" {
		s.host.CountKept(r.Idle)
		return nil
	}
	var done []*candidate
	for _, p := range due {
		if p.Err = cmp.Or(p.Err, r.Failures[p.Stream.Name], err); p.Err == nil {
			done = append(done, p)
		}
	}
	// After a crash here the partitions are still due. The next pass finds no dead row, and records
	// the deadlines of their slots. Those of other objects come from the reap-checks of the commits.
	return s.complete(ctx, done)
}

// showDue lets the metrics count a cleaning that takes long.
func (s *shardPass) showDue(due []*candidate) {
	var batch cleaned.Totals
	for _, p := range due {
		batch.Add(&p.Progress, s.timing.Now)
	}
	t := s.Totals()
	t.Due, t.BehindSeconds = max(t.Due, batch.Due), max(t.BehindSeconds, batch.BehindSeconds)
	s.setTotals(t)
}

func (s *shardPass) decide(ctx context.Context, scan cleaned.Scanner, due []*candidate) (rewrites []cleaned.Rewrite, _ error) {
	partitions := make([]*Partition, len(due))
	for i, p := range due {
		partitions[i] = &p.Partition
	}
	passes, err := Decide(ctx, scan, partitions, s.cfg.KeyBytes)
	if s.host.Count("key passes", passes); err != nil {
		return nil, err
	}
	for _, p := range due {
		if w := p.Rewrite(); len(w.Plan.Refs) > 0 {
			rewrites = append(rewrites, w)
		}
	}
	if slices.ContainsFunc(rewrites, func(w cleaned.Rewrite) bool { return w.Dead != nil }) {
		err = s.markBegun(ctx)
	}
	return rewrites, err
}

// checkTopics fails if a topic has changed since before the refs were read. They might belong to
// its successor, or to a topic that must keep every record.
func (s *shardPass) checkTopics(ctx context.Context, due []*candidate) error {
	list := s.memory.list // a copy, because outputs are written concurrently
	topics, err := list.Load(ctx, s.state)
	if err != nil {
		return err
	}
	for _, p := range due {
		i, found := slices.BinarySearchFunc(topics, p.Topic.Name, func(t topic.Compacted, name string) int { return cmp.Compare(t.Name, name) })
		if !found || topics[i] != *p.Topic {
			return fmt.Errorf("%w: topic %q was changed during its cleaning", catalog.ErrConflict, p.Topic.Name)
		}
	}
	return s.Monitor.Stale()
}

// markBegun precedes the removal of any row, so that writers stop serving their local copies of it.
func (c *pass) markBegun(ctx context.Context) error {
	if _, err := c.state.GetState(ctx, cleaned.BegunKey); !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	_, err := c.state.UpdateState(ctx, catalog.StateChange{Key: cleaned.BegunKey, Value: []byte("true"), Expect: catalog.AnyVersion})
	return err
}

// complete gives the old copies of cleaned rows the deadline of deleted rows, then saves the progress.
func (s *shardPass) complete(ctx context.Context, done []*candidate) error {
	if len(done) == 0 {
		return nil
	}
	now, err := s.trustedNow(ctx)
	if err != nil {
		return err
	}
	deadRows, replaced := map[segment.Chain][]segment.Seq{}, map[string][]catalog.Ref{}
	for _, p := range done {
		for _, r := range p.Rewrite().Plan.Refs {
			replaced[r.Key] = append(replaced[r.Key], r)
		}
		if p.Complete(now, s.Clock(), s.copyWindow()) {
			s.again()
		} else {
			s.host.CountCleaned(p.Reason)
		}
		s.host.Count("rows removed", p.DeadRows())
		for r, last := range p.refsThrough(p.Through) {
			if p.DeadRows() > 0 || r.Codec.HasGaps() || len(p.Tombstones) > 0 {
				deadRows[r.Chain] = append(deadRows[r.Chain], last)
			}
		}
	}
	s.result.Worked += len(done)
	if err := s.host.ExpireSlots(ctx, deadRows, false); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(replaced)) {
		if err := s.recordReplaced(ctx, key, replaced[key]); err != nil {
			return err
		}
	}
	return s.save(ctx, done)
}

// recordReplaced sets the deadline of an object that still has other rows. Frequent commits would
// keep postponing its reap-check. One that is mostly dead is due at once, however small it is.
func (s *shardPass) recordReplaced(ctx context.Context, key string, gone []catalog.Ref) error {
	refs, err := s.Catalog.Liveness(ctx, key)
	if len(refs) == 0 {
		return err
	}
	var live, size int64
	for i, r := range append(catalog.PlainRefs(refs), gone...) {
		if size = max(size, r.Offset+r.Stored); i < len(refs) {
			live += r.Stored
		}
	}
	return s.host.ExpireObject(ctx, key, size-live, 2*live < size)
}
