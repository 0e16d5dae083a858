package topics

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// An importer continues at a partition's end, so it would take any record there for one of its own. A
// writer that has not yet seen the start of the import can still accept a producer's record. Each
// partition is therefore claimed before its first span: its leader, which refuses producers by then,
// checks that it ends at offset 0, and removes it from Definition.Unclaimed.

// addUnclaimed adds the partitions from an index on, if the topic is being copied.
func (r *Definition) addUnclaimed(from int32) {
	for i := from; r.copying() && i < r.Partitions; i++ {
		r.Unclaimed = append(r.Unclaimed, i)
	}
}

func (p *partition) unclaimed() bool {
	_, found := slices.BinarySearch(p.record.Load().Unclaimed, p.index)
	return found
}

// claimPartitions claims one partition, and with the same journal entry all others that this writer
// leads. After nil, the caller opens its partition again.
func (s *Session) claimPartitions(ctx context.Context, needed *partition) error {
	if s.claiming.Acquire(ctx, 1) != nil {
		return context.Cause(ctx)
	}
	defer s.claiming.Release(1)
	wakeup.Yield(ctx)
	if err := needed.checkUnused(ctx); errors.Is(err, topic.ErrImportOffset) {
		return s.refuseClaim(ctx, needed)
	} else if err != nil {
		return err
	}
	d, err := s.Directory(ctx)
	if err != nil {
		return err
	}
	s.follow(d)
	candidates := s.unclaimedHere(d)
	opened := s.reopen(ctx, candidates)
	s.loadTogether(ctx, opened, readTime)
	unused := map[string][]*partition{needed.topic: {needed}}
	for _, p := range opened {
		if p.unclaimed() && p.checkUnused(ctx) == nil { // otherwise its own first span reports the error
			unused[p.topic] = append(unused[p.topic], p)
		}
	}
	err = s.storeClaims(ctx, unused)
	s.close(func(p Partition, _ *partition) bool { return unused[p.Topic] != nil })
	s.reopen(ctx, candidates)
	return err
}

// refuseClaim first rules out that an earlier leader has claimed the partition and imported its records.
func (s *Service) refuseClaim(ctx context.Context, p *partition) error {
	rec, err := s.Definition(ctx, p.topic)
	if err != nil {
		return err
	}
	if rec.sameVersion(p.record.Load()) {
		return usedPartition(Partition{p.topic, p.index}, "abandon the import to keep them, or delete the topic and start again")
	}
	return nil
}

// checkUnused appends an empty span at offset 0. Unlike a view, that also counts queued records.
func (p *partition) checkUnused(ctx context.Context) error {
	pending, err := p.enqueueImport(ctx, topic.Imported{})
	if err != nil {
		return err
	}
	_, err = pending.Wait(ctx)
	return err
}

func (s *Service) unclaimedHere(d *Directory) (partitions []Partition) {
	prefix := s.broker.PrefixCache().Get()
	for _, name := range slices.Sorted(maps.Keys(d.ByName)) {
		for _, index := range d.ByName[name].Unclaimed {
			if s.broker.StreamLog(prefix.Stream(name, index)).Exists() {
				partitions = append(partitions, Partition{name, index})
			}
		}
	}
	return partitions
}

// storeClaims takes the partitions by topic. The claims are journaled, because a rebuild without them
// would take the imported records for a producer's.
func (s *Service) storeClaims(ctx context.Context, unused map[string][]*partition) error {
	return journal.BatchResumable(ctx, func(ctx context.Context) error {
		for names := range slices.Chunk(slices.Sorted(maps.Keys(unused)), editPage) {
			err := statetable.Retry(ctx, func() error { return s.tryClaims(ctx, names, unused) })
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *Service) tryClaims(ctx context.Context, names []string, unused map[string][]*partition) error {
	defined, err := s.DefinitionsOf(ctx, names)
	if err != nil {
		return err
	}
	changes := []catalog.StateChange{s.announceChange()}
	for _, name := range names {
		rec := defined[name]
		if !rec.copying() || rec.Deleting {
			continue
		}
		claimed := map[int32]bool{}
		for _, p := range unused[name] {
			claimed[p.index] = p.record.Load().ID == rec.ID
		}
		rec.Unclaimed = slices.DeleteFunc(rec.Unclaimed, func(i int32) bool { return claimed[i] })
		changes = append(changes, rec.changes(name, rec.version)...)
	}
	_, err = s.broker.State().UpdateState(ctx, changes...)
	return err
}
