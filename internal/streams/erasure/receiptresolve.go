package erasure

import (
	"context"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// A later request closes the gaps of the receipts whose reference or ID is its own reference:
//
//   - If it repeats their search, its own gaps and its review replace theirs.
//   - Otherwise it can only erase their uncertain rows, which are known by position.
//   - Release 0.7.0 recorded neither, so its gaps need a review of the same selection.
//
// Such a receipt takes on the request's work, and is pending until that is done.

// maxResolved keeps a request that changes many receipts within one transaction. A repeat changes the next ones.
const maxResolved = 50

// findOpen returns the receipts with gaps that the request refers to.
func (q *request) findOpen(ctx context.Context, state catalog.StateStore) ([]Task, error) {
	s := &q.search
	if q.Reference == "" || len(s.Digest)+len(s.Erased) == 0 {
		return nil, nil
	}
	ids, err := q.referredIDs(ctx, state)
	if err != nil {
		return nil, err
	}
	if len(ids) == 0 {
		return nil, nil
	}
	tasks, err := loadTasks(ctx, state, ids...)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(tasks, func(t Task) bool { return t.Kind != q.Kind || !t.Coverage.open() }), nil
}

// referredIDs reads all receipts only for a review, which can close gaps that have no record.
func (q *request) referredIDs(ctx context.Context, state catalog.StateStore) (ids []string, _ error) {
	if q.search.Reviewed {
		found, err := Find(ctx, state, q.Reference)
		for i := range found {
			ids = append(ids, found[i].ID)
		}
		return ids, err
	}
	records, err := listCoverage(ctx, state)
	if err != nil {
		return nil, err
	}
	for _, id := range slices.Sorted(maps.Keys(records)) {
		var c Coverage
		if err := statetable.Decode(records[id], &c); err != nil {
			return nil, err
		}
		if id == q.Reference || c.Reference == q.Reference {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

// repeats reports whether the request has searched, for the same values, all that a receipt's
// request did. A search that began before that one ended can have missed some of its rows.
func (q *request) repeats(t *Task) bool {
	c, s := &t.Coverage, &q.search
	sameSearch := c.Fingerprint != 0 && c.Fingerprint == s.fingerprint(t.ID)
	asWide := len(s.LimitedTo) == 0 || c.Limited && slices.Equal(s.LimitedTo, c.LimitedTo)
	return sameSearch && asWide && !s.Began.Before(c.Searched)
}

// coverageOf returns the request's own coverage, to be stored in a receipt.
func (q *request) coverageOf(t *Task) Coverage {
	c := q.search.coverage(q.RequestedBy, q.now)
	c.Reference, c.Fingerprint, c.Searched = t.Reference, q.search.fingerprint(t.ID), q.now
	c.Unclassified, c.Listed = t.Coverage.Unclassified, q.search.listing(t.ID)
	if !c.Limited {
		c.LimitedTo = t.Coverage.LimitedTo
	}
	return c
}

// narrow applies the request to the gaps of an earlier receipt. It returns no changes if they stay
// as they are. own is the ID of the request's receipt.
func (q *request) narrow(ctx context.Context, state catalog.StateStore, t *Task, own string) ([]catalog.StateChange, error) {
	if q.Unfinished {
		return nil, nil
	}
	c, kept, err := q.remaining(ctx, state, t)
	if err != nil {
		return nil, err
	}
	was := &t.Coverage
	sameRows := c.Uncertain == was.Uncertain && c.Unreadable == was.Unreadable && c.Unseen == was.Unseen && c.Unclassified == was.Unclassified
	if sameRows && c.Limited == was.Limited && c.Review.Rows == was.Review.Rows && c.Listed.equal(&was.Listed) {
		return q.replaceKept(ctx, state, t, kept)
	}
	if !c.open() && own != t.ID {
		c.ResolvedBy = own
	}
	return t.setCoverage(c, kept)
}

// remaining returns the gaps that a receipt has after the request.
func (q *request) remaining(ctx context.Context, state catalog.StateStore, t *Task) (c Coverage, kept []Entry, err error) {
	s := &q.search
	if isRetry := q.ID == t.ID && q.coverage.recorded(); isRetry || q.repeats(t) {
		return q.coverageOf(t), s.Kept, nil
	}
	c = t.Coverage
	if c.Uncertain > 0 {
		if kept, err = loadKept(ctx, state, t.ID); err != nil {
			return c, nil, err
		}
		c.Uncertain -= min(c.Uncertain, removeErased(kept, s.Erased))
	}
	reviewsSelection := s.Reviewed && !s.Open() && q.Selection == t.Selection && !s.Began.Before(t.Requested)
	if c.Unclassified > 0 && reviewsSelection {
		c.Review, c.Unclassified = Review{By: q.RequestedBy, At: q.now, Rows: c.Unclassified}, 0
	}
	return c, kept, nil
}

// replaceKept handles a repeated search that finds as many uncertain rows, but other ones.
func (q *request) replaceKept(ctx context.Context, state catalog.StateStore, t *Task, kept []Entry) ([]catalog.StateChange, error) {
	if t.Coverage.Uncertain == 0 || !q.repeats(t) {
		return nil, nil
	}
	change, err := keptChange(t.ID, kept)
	if err != nil {
		return nil, err
	}
	stored, err := statetable.GetStates(ctx, state, []string{change.Key})
	if err != nil {
		return nil, err
	}
	if slices.Equal(stored[change.Key].Value, change.Value) {
		return nil, nil
	}
	return t.setCoverage(q.coverageOf(t), kept)
}

// resolveOthers returns the changes of the open receipts besides the request's own.
func (q *request) resolveOthers(ctx context.Context, state catalog.StateStore, open []Task, own string) (changes []catalog.StateChange, _ error) {
	resolved := 0
	for i := 0; i < len(open) && resolved < maxResolved; i++ {
		t := &open[i]
		if t.ID == own {
			continue
		}
		gaps, err := q.narrow(ctx, state, t, own)
		if err != nil {
			return nil, err
		}
		if len(gaps) == 0 {
			continue
		}
		work, err := t.addWork(ctx, state, &q.work, q.deadline)
		if err != nil {
			return nil, err
		}
		changes = slices.Concat(changes, gaps, work)
		resolved++
	}
	return changes, nil
}
