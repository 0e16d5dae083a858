package auditor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/core/cleaner"
	"github.com/strandline/strandline/internal/state/cleaned"
	"github.com/strandline/strandline/internal/state/forgotten"
	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

// clean rewrites due partitions without their dead rows, and records how far they are cleaned.
func (s *cleanShard) clean(ctx context.Context, due []*partition) error {
	s.showDue(due)
	r, err := s.settler.Clean(ctx, cleaned.Batch{
		Holder: catalog.Holder{Duty: cleaned.Duty, ID: s.id, Owner: s.ID},
		Decide: func(ctx context.Context, scan cleaned.Scanner) ([]cleaned.Rewrite, error) {
			return s.decide(ctx, scan, due)
		},
		Allow: func(ctx context.Context) error { return s.checkTopics(ctx, due) },
	})
	if s.moved(cleanDuty, &r); r.Idle != "" {
		s.ledger.keep(cleanDuty, r.Idle, 1)
		return nil
	}
	failures := map[string]error{}
	for _, f := range r.Failures {
		failures[f.Stream] = f.Err
	}
	var done []*partition
	for _, p := range due {
		if p.Err = cmp.Or(p.Err, failures[p.Stream.Name], err); p.Err == nil {
			done = append(done, p)
		}
	}
	// After a crash here the partitions are still due. The next pass finds no dead row, and records
	// the deadlines of their slots. Those of other objects come from the reap-checks of the commits.
	return s.complete(ctx, done)
}

// showDue lets the metrics count a cleaning that takes long.
func (s *cleanShard) showDue(due []*partition) {
	var batch cleaned.Totals
	for _, p := range due {
		batch.Add(&p.Progress, s.timing.Now)
	}
	t := s.Summary().Cleaning
	t.Due, t.BehindSeconds = max(t.Due, batch.Due), max(t.BehindSeconds, batch.BehindSeconds)
	s.showCleaning(t)
}

func (s *cleanShard) decide(ctx context.Context, scan cleaned.Scanner, due []*partition) (rewrites []cleaned.Rewrite, _ error) {
	partitions := make([]*cleaner.Partition, len(due))
	for i, p := range due {
		partitions[i] = &p.Partition
	}
	passes, err := cleaner.Decide(ctx, scan, partitions, s.cfg.CleanKeyBytes)
	if s.ledger.count(cleanDuty, "key passes", passes); err != nil {
		return nil, err
	}
	for _, p := range due {
		if w := p.Rewrite(); len(w.Plan.Refs) > 0 {
			rewrites = append(rewrites, w)
		}
	}
	if slices.ContainsFunc(rewrites, func(w cleaned.Rewrite) bool { return w.Dead != nil }) {
		err = s.excludeOlder(ctx)
	}
	return rewrites, err
}

// checkTopics fails if a topic has changed since before the refs were read. They might belong to
// its successor, or to a topic that must keep every record.
func (s *cleanShard) checkTopics(ctx context.Context, due []*partition) error {
	list := s.cleaning.list // a copy, because outputs are written concurrently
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
	return s.monitor.Stale()
}

// excludeOlder makes releases that cannot read gaps refuse the catalog, also after a rebuild.
func (c *cleanPass) excludeOlder(ctx context.Context) error {
	if _, err := c.state.GetState(ctx, cleaned.ExcludedKey); !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	set := func(ctx context.Context, state catalog.StateStore, key string) error {
		_, err := state.UpdateState(ctx, catalog.StateChange{Key: key, Value: []byte("true"), Expect: catalog.AnyVersion})
		return err
	}
	ctx = catalog.Within(ctx, c.session)
	_, err := forgotten.Apply(ctx, c.Catalog, forgotten.Batch{Exclude03: true})
	if errors.Is(err, forgotten.ErrOlderProcess) {
		return errors.New("a process of release 0.3.0 or older uses the catalog and could not read cleaned rows; upgrade or stop it")
	} else if err != nil {
		return err
	}
	journaled := catalog.StateOf(journal.New(c.Catalog, c.Classes).Catalog())
	if err := journal.Batch(ctx, func(ctx context.Context) error { return set(ctx, journaled, statetable.RebuildAfter03) }); err != nil {
		return fmt.Errorf("exclude older releases: %w", err)
	}
	return set(ctx, c.state, cleaned.ExcludedKey)
}

// complete gives the old copies of cleaned rows the deadline of deleted rows, then saves the progress.
func (s *cleanShard) complete(ctx context.Context, done []*partition) error {
	if len(done) == 0 {
		return nil
	}
	now, err := s.trustedNow(ctx)
	if err != nil {
		return err
	}
	spans, replaced := map[segment.Chain][]deadSpan{}, map[string][]catalog.Ref{}
	for _, p := range done {
		for _, r := range p.Rewrite().Plan.Refs {
			replaced[r.Key] = append(replaced[r.Key], r)
		}
		if p.Complete(now, s.Clock(), s.copyWindow()) {
			s.again()
		} else {
			s.ledger.outcome(cleanDuty, string(p.Reason), false)
		}
		s.ledger.count(cleanDuty, "rows removed", p.DeadRows())
		for r, last := range p.refsThrough(p.Through) {
			if p.DeadRows() > 0 || r.Codec.HasGaps() || len(p.Tombstones) > 0 {
				spans[r.Chain] = append(spans[r.Chain], deadSpan{last: last})
			}
		}
	}
	s.worked += len(done)
	if _, err := s.recordSlots(ctx, spans, false); err != nil {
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
func (s *cleanShard) recordReplaced(ctx context.Context, key string, gone []catalog.Ref) error {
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
	return s.recordDead(ctx, key, deadFinding{atLeast: max(size-live, unmeasured), purge: 2*live < size})
}
