package topics

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/streamops"
)

const (
	// topicsPerRound bounds the topics that share transactions and journal entries.
	topicsPerRound = markPage
	// raceAttempts bounds how often a deletion starts again at once because another process got ahead of it.
	raceAttempts = 3
)

func compareDeletions(a, b topicDeletion) int {
	return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.id, b.id))
}

// advanceAll does what this process can for marked topics. The result for a topic's ID is nil once it is gone.
func (s *Session) advanceAll(ctx context.Context, deletions []topicDeletion) map[string]error {
	// All callers take their turns in this order, so no two wait for each other.
	deletions = slices.Compact(slices.SortedFunc(slices.Values(deletions), compareDeletions))
	results := map[string]error{}
	for group := range slices.Chunk(deletions, topicsPerRound) {
		for _, d := range s.advanceTogether(ctx, group) {
			results[d.id] = d.err
		}
	}
	return results
}

func (s *Session) advanceTogether(ctx context.Context, group []topicDeletion) (all deletionBatch) {
	for _, d := range group {
		release, err := s.takeTurn(ctx, d.id)
		if err == nil {
			defer release()
		}
		all = append(all, &deletionProgress{topicDeletion: d, err: err})
	}
	admitted := active(all)
	failAll(admitted, dbsession.Run(ctx, s.broker.Catalog(), func(ctx context.Context) error {
		left := admitted
		for attempt := 0; attempt < raceAttempts && len(left) > 0; attempt++ {
			s.deleteMarked(ctx, left)
			left = where(left, (*deletionProgress).lostRace)
		}
		s.acceptFinished(ctx, admitted)
		return nil
	}))
	return all
}

// lostRace is true for a whole batch if another process has finished or changed one of its topics.
func (d *deletionProgress) lostRace() bool {
	return chainread.IsAny(d.err, journal.ErrUndone, catalog.ErrConflict)
}

// deleteMarked starts from the progress that is saved in the catalog.
func (s *Session) deleteMarked(ctx context.Context, all deletionBatch) {
	for _, d := range all {
		*d = deletionProgress{topicDeletion: d.topicDeletion}
	}
	for left := all; len(left) > 0; left = where(active(left), (*deletionProgress).hasPending) {
		s.deleteRound(ctx, left)
	}
	all.journal(ctx, s.finishDeletions)
}

// deleteRound deletes up to deletePage partitions, and saves that progress. The deletes are journaled
// first, so that no rebuild restores their rows into a new topic.
//
// An empty pending list is journaled even if another process has emptied it, because finishDeletions frees
// the name before its own entry is written. If a rebuild then restores the record, it must list no
// partition, because those may have a new topic's rows.
func (s *Session) deleteRound(ctx context.Context, all deletionBatch) {
	all.journal(ctx, s.deletePending)
	where(all, func(d *deletionProgress) bool { return d.hasPage() || !d.hasPending() }).journal(ctx, s.confirmPages)
	for _, d := range where(active(all), (*deletionProgress).hasPending) {
		d.err = d.obstacle
	}
}

// finishDeletions deletes the topics' offsets, and then their records with their retention rules.
func (s *Session) finishDeletions(ctx context.Context, all deletionBatch) error {
	ids := map[string]string{}
	for _, d := range all {
		ids[d.name] = d.id
	}
	for _, step := range s.onDelete {
		if err := step(ctx, ids); err != nil {
			return err
		}
	}
	return statetable.Retry(ctx, func() error { return s.tryRemoveTopics(ctx, all) })
}

func (s *Session) tryRemoveTopics(ctx context.Context, all deletionBatch) error {
	marked, err := s.loadMarked(ctx, all)
	if err != nil || len(marked) == 0 {
		return err
	}
	rules, err := s.broker.Parts().Streams.EditRules(ctx)
	if err != nil {
		return err
	}
	for _, d := range marked {
		_, err := rules.Apply(streamops.RuleChange{Prefix: s.broker.PrefixCache().Get().Streams(d.name), Remove: true})
		if err != nil && !errors.Is(err, streamops.ErrNoRule) {
			return err
		}
		d.rec = Definition{version: d.rec.version}
	}
	return s.storeMarked(ctx, marked, rules.Changes()...)
}

// acceptFinished clears the errors of the deletions that another process has finished.
func (s *Session) acceptFinished(ctx context.Context, all deletionBatch) {
	over := where(all, func(d *deletionProgress) bool { return errors.Is(d.err, errDeletionOver) })
	if len(over) == 0 {
		return
	}
	// A catalog that has lost the mark looks the same.
	err := s.broker.CheckCatalog(ctx)
	for _, d := range over {
		d.err = err
	}
}
