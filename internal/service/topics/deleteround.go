package topics

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/storage/dbsession"
)

// topicsPerRound bounds the topics that share journal entries. Each needs a few dozen queries, and a
// round must fit well into topicsStepTime.
const topicsPerRound = 32

// advanceAll does what this process can for marked topics. The result for a topic's ID is nil once it is gone.
func advanceAll(ctx context.Context, deletions []*topicDeletion) map[string]error {
	// All callers take their turns in this order, so no two wait for each other.
	deletions = slices.SortedFunc(slices.Values(deletions), func(a, b *topicDeletion) int {
		return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.id, b.id))
	})
	deletions = slices.CompactFunc(deletions, func(a, b *topicDeletion) bool { return a.id == b.id })
	results := map[string]error{}
	for group := range slices.Chunk(deletions, topicsPerRound) {
		for _, d := range advanceTogether(ctx, group) {
			results[d.id] = d.err
		}
	}
	return results
}

// deletionProgress is one topic of advanceTogether.
type deletionProgress struct {
	*topicDeletion
	page    []string // the partitions that this round has deleted
	emptied bool     // no other partition is pending
	err     error
}

func advanceTogether(ctx context.Context, group []*topicDeletion) (all []*deletionProgress) {
	for _, d := range group {
		release, err := d.takeTurn(ctx)
		if err == nil {
			defer release()
		}
		all = append(all, &deletionProgress{topicDeletion: d, err: err})
	}
	admitted := slices.DeleteFunc(slices.Clone(all), func(d *deletionProgress) bool { return d.err != nil })
	err := dbsession.Run(ctx, group[0].broker.Catalog(), func(ctx context.Context) error {
		deleteMarked(ctx, admitted)
		return nil
	})
	for _, d := range admitted {
		d.err = cmp.Or(d.err, err)
	}
	return all
}

// deleteMarked starts from the progress that is saved in the catalog.
func deleteMarked(ctx context.Context, all []*deletionProgress) {
	for _, d := range all {
		*d = deletionProgress{topicDeletion: d.topicDeletion}
	}
	for left := slices.Clone(all); len(left) > 0; {
		deleteRound(ctx, left)
		left = slices.DeleteFunc(left, func(d *deletionProgress) bool { return d.emptied || d.err != nil })
	}
	journalTogether(ctx, all, func(ctx context.Context, d *deletionProgress) error { return d.finish(ctx) })
	acceptFinished(ctx, all)
}

// deleteRound deletes up to deletePage partitions, and saves that progress. The deletes are journaled
// first, so that no rebuild restores their rows into a new topic.
func deleteRound(ctx context.Context, all []*deletionProgress) {
	limit := deletePage
	journalTogether(ctx, all, func(ctx context.Context, d *deletionProgress) (err error) {
		if d.page = nil; limit > 0 {
			d.page, d.emptied, err = d.deletePending(ctx, limit)
			limit -= len(d.page)
		}
		return err
	})
	journalTogether(ctx, all, func(ctx context.Context, d *deletionProgress) error {
		switch {
		case d.emptied:
			return d.clearPending(ctx)
		case len(d.page) > 0:
			return d.confirmPage(ctx, d.page)
		}
		return nil
	})
}

// journalTogether runs a step for the topics that have not failed, with one journal entry.
func journalTogether(ctx context.Context, all []*deletionProgress, step func(context.Context, *deletionProgress) error) {
	err := journal.Batch(ctx, func(ctx context.Context) error {
		for _, d := range all {
			if d.err == nil {
				d.err = step(ctx, d)
			}
		}
		return nil
	})
	for _, d := range all {
		d.err = cmp.Or(d.err, err)
	}
}

// acceptFinished clears the errors of the deletions that another process has finished.
func acceptFinished(ctx context.Context, all []*deletionProgress) {
	var over []*deletionProgress
	for _, d := range all {
		if errors.Is(d.err, journal.ErrUndone) { // also when another process has finished first
			_, now := d.load(ctx)
			d.err = cmp.Or(now, d.err)
		}
		if errors.Is(d.err, errDeletionOver) {
			over = append(over, d)
		}
	}
	if len(over) == 0 {
		return
	}
	// A catalog that has lost the mark looks the same.
	err := over[0].broker.CheckCatalog(ctx)
	for _, d := range over {
		d.err = err
	}
}
