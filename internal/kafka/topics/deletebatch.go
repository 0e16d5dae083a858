package topics

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// deletionProgress is this process's part in deleting a marked topic.
type deletionProgress struct {
	topicDeletion
	rec  Definition // as it was last read or written
	page []int32    // the partitions that this round deletes
	// obstacle says why this process can delete no partition after the page. It is nil if it can.
	obstacle error
	err      error
}

func (d *deletionProgress) hasPending() bool { return len(d.rec.Pending) > 0 }

func (d *deletionProgress) hasPage() bool { return len(d.page) > 0 }

// deletionBatch is up to topicsPerRound topics that take each step together.
type deletionBatch []*deletionProgress

// journal runs a step for the active topics, with one journal entry.
func (all deletionBatch) journal(ctx context.Context, step func(context.Context, deletionBatch) error) {
	all = active(all)
	if len(all) > 0 {
		failAll(all, journal.Batch(ctx, func(ctx context.Context) error { return step(ctx, all) }))
	}
}

// loadMarked reads the active topics, and returns those that are still marked. The others get errDeletionOver.
func (s *Service) loadMarked(ctx context.Context, all deletionBatch) (deletionBatch, error) {
	all = active(all)
	defined, err := s.DefinitionsOf(ctx, namesOf(all))
	if err != nil {
		return nil, err
	}
	for _, d := range all {
		d.rec = defined[d.name]
		d.err = d.check(d.rec)
	}
	return active(all), nil
}

// storeMarked writes the topics in one transaction, if none has changed since loadMarked.
func (s *Service) storeMarked(ctx context.Context, all deletionBatch, others ...catalog.StateChange) error {
	var changes []catalog.StateChange
	for _, d := range all {
		changes = append(changes, d.rec.changes(d.name, d.rec.version)...)
	}
	changes = append(changes, s.announceChange())
	defer s.closeMarked(all)
	_, err := s.broker.State().UpdateState(ctx, append(changes, others...)...)
	return err
}

// updateMarked changes the records of the topics that are still marked.
func (s *Service) updateMarked(ctx context.Context, all deletionBatch, change func(*deletionProgress)) error {
	return statetable.Retry(ctx, func() error {
		marked, err := s.loadMarked(ctx, all)
		if err != nil || len(marked) == 0 {
			return err
		}
		for _, d := range marked {
			change(d)
		}
		return s.storeMarked(ctx, marked)
	})
}

func (s *Service) closeMarked(all deletionBatch) {
	names := map[string]bool{}
	for _, d := range all {
		names[d.name] = true
	}
	s.close(func(p Partition, _ *partition) bool { return names[p.Topic] })
}
