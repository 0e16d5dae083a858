package erasure

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

const (
	// KeptReceipts is how many complete receipts with a reference are kept, and how many without one.
	KeptReceipts = 10_000
	// prunedAtOnce keeps the changes of one transaction below catalog.MaxPage.
	prunedAtOnce = 500
	// leastCheckTime is the least that a deadline allows for the rewrite and the check.
	leastCheckTime = 30 * time.Second
)

// CheckTime is what a deadline allows for an auditor's own work, besides the graces.
func CheckTime(readGrace time.Duration) time.Duration { return max(readGrace/4, leastCheckTime) }

// RemovalTime is how long rows can stay in a bucket once their rewrite is due. It allows for the
// three read graces after which a slot is deleted.
func RemovalTime(readGrace time.Duration) time.Duration { return 3*readGrace + CheckTime(readGrace) }

func deadlineFrom(ctx context.Context, cat catalog.Catalog) (now, deadline time.Time, _ error) {
	settings, err := cat.Settings(ctx)
	if err != nil {
		return now, deadline, err
	}
	if now, err = cat.Now(ctx); err != nil {
		return now, deadline, err
	}
	now = now.UTC()
	grace := settings.ReadGrace.Deleting(now, catalog.DefaultReadGrace)
	return now, now.Add(RemovalTime(grace)), nil
}

// PrepareReceipt returns a request's receipt, and the conditional changes that store it. There are
// none if an earlier receipt already covers the request. After catalog.ErrConflict, prepare again.
//
// r.ID is the random part of a new ID. If the same caller has made the same request with the same
// reference, its pending receipt is continued instead. With a whole ID, that receipt is updated.
func PrepareReceipt(ctx context.Context, cat catalog.Catalog, r Receipt, w Work) (Receipt, []catalog.StateChange, error) {
	now, deadline, err := deadlineFrom(ctx, cat)
	if err != nil {
		return Receipt{}, nil, err
	}
	earlier, repeatVersion, err := findEarlier(ctx, cat, &r)
	if err != nil {
		return Receipt{}, nil, err
	}
	update := isID(r.ID)
	if earlier != nil && (update || earlier.State == Pending) {
		if update && earlier.State == Pending {
			deadline = earlier.Deadline
		}
		changes, err := earlier.extend(ctx, cat, &r, &w, deadline)
		return earlier.Receipt, changes, err
	}
	nothingNew := r.Rows+r.Superseded == 0 && !w.coversDeleted()
	if earlier != nil && nothingNew && r.Unchecked <= earlier.Unchecked {
		return earlier.Receipt, nil, nil
	}
	if !update {
		r.ID = now.Format(idTime) + "-" + r.ID
	}
	r.Requested, r.Deadline = now, deadline
	t := Task{Receipt: r}
	w = w.union(&Work{})
	changes := t.setWork(&w)
	if r.Reference != "" {
		changes = append(changes, catalog.StateChange{Key: r.repeatKey(), Value: []byte(r.ID), Expect: repeatVersion})
	}
	saved, err := t.Save()
	return t.Receipt, append(changes, saved...), err
}

// findEarlier returns the receipt that a request repeats or updates, or nil, and the version of its repeatKey.
func findEarlier(ctx context.Context, state catalog.StateStore, r *Receipt) (_ *Task, repeatVersion int64, _ error) {
	id := r.ID
	if r.Reference != "" {
		records, err := statetable.GetStates(ctx, state, []string{r.repeatKey()})
		if err != nil {
			return nil, 0, fmt.Errorf("look for an earlier receipt: %w", err)
		}
		newest := records[r.repeatKey()]
		repeatVersion = newest.Version
		if !isID(id) {
			id = string(newest.Value)
		}
	}
	if !isID(id) {
		return nil, repeatVersion, nil
	}
	tasks, err := loadTasks(ctx, state, id)
	if err != nil {
		return nil, 0, err
	}
	if len(tasks) == 0 {
		return nil, repeatVersion, nil
	}
	return &tasks[0], repeatVersion, nil
}

// extend adds a request to its earlier receipt.
func (t *Task) extend(ctx context.Context, state catalog.StateStore, r *Receipt, w *Work, deadline time.Time) ([]catalog.StateChange, error) {
	before, err := t.Work(ctx, state)
	if err != nil {
		return nil, err
	}
	after := before.union(w)
	sameWork := t.State == Pending && after.equal(&before)
	sameCounts := r.Rows+r.Superseded == 0 && r.Unchecked <= t.Unchecked
	newEvents := t.LinkEvents(r.Events...)
	if sameWork && sameCounts && t.Unfinished == r.Unfinished {
		if newEvents {
			return t.Save()
		}
		return nil, nil
	}
	if t.Unfinished || r.ID == t.ID { // both requests counted the same rows
		t.Rows = max(t.Rows, r.Rows)
	} else {
		t.Rows += r.Rows
	}
	t.Superseded += r.Superseded
	t.Unchecked, t.Streams = max(t.Unchecked, r.Unchecked), max(t.Streams, r.Streams)
	t.RowsEstimated = t.RowsEstimated || r.RowsEstimated
	t.Unfinished, t.Deadline = r.Unfinished, deadline
	changes := t.setWork(&after)
	saved, err := t.Save()
	return append(changes, saved...), err
}

// PrepareWithdraw returns the changes that delete the receipt of a purge that was refused. There
// are none if another request has finished it.
func PrepareWithdraw(ctx context.Context, state catalog.StateStore, id string) ([]catalog.StateChange, error) {
	tasks, err := loadTasks(ctx, state, id)
	if err != nil {
		return nil, err
	}
	return dropAll(ctx, state, slices.DeleteFunc(tasks, func(t Task) bool { return !t.Unfinished }))
}

// PreparePrune returns the changes that delete some of the oldest receipts beyond KeptReceipts. It
// reads every receipt, so call it only after one has become complete or Accepted.
func PreparePrune(ctx context.Context, state catalog.StateStore) ([]catalog.StateChange, error) {
	all, err := Receipts(ctx, state)
	if err != nil {
		return nil, err
	}
	var ids []string
	withReference, without := 0, 0
	for i := range all {
		if !all[i].prunable() {
			continue
		}
		newer := &without
		if all[i].Reference != "" {
			newer = &withReference
		}
		*newer++
		if *newer > KeptReceipts {
			ids = append(ids, all[i].ID)
		}
	}
	tasks, err := loadTasks(ctx, state, ids[max(0, len(ids)-prunedAtOnce):]...)
	if err != nil {
		return nil, err
	}
	return dropAll(ctx, state, slices.DeleteFunc(tasks, func(t Task) bool { return !t.prunable() }))
}

func (r *Receipt) prunable() bool { return r.State == Complete || r.Accepted }

// Reopen follows a restore, which can put erased and purged rows back into the buckets. It makes the
// receipts that completed after a time pending again, and returns their number. Pending ones lose their
// progress. A complete receipt has no targets left, so all of them then cover deleted, and an erasure
// also covers every entry up to serial. Call it inside a journal batch.
func Reopen(ctx context.Context, cat catalog.Catalog, completedAfter time.Time, serial uint64, deleted *Work) (int, error) {
	all, err := Receipts(ctx, cat)
	if err != nil {
		return 0, err
	}
	_, deadline, err := deadlineFrom(ctx, cat)
	if err != nil {
		return 0, err
	}
	chains, err := cat.Chains(ctx)
	if err != nil {
		return 0, err
	}
	erased := deleted.union(&Work{Serial: serial, All: true})
	for i := range chains {
		raise(&erased.Through, chains[i].Chain, max(chains[i].NextSeq, 1)-1)
	}
	reopened := 0
	for i := range all {
		r := &all[i]
		completedEarlier := r.State == Complete && !r.Completed.After(completedAfter)
		if completedEarlier {
			continue
		}
		w := deleted
		if r.Kind == KindErase {
			w = &erased
		}
		if err := statetable.Retry(ctx, func() error { return reopenReceipt(ctx, cat, r.ID, w, deadline) }); err != nil {
			return reopened, fmt.Errorf("reopen receipt %s: %w", r.ID, err)
		}
		if r.State == Complete {
			reopened++
		}
	}
	return reopened, nil
}

func reopenReceipt(ctx context.Context, state catalog.StateStore, id string, w *Work, deadline time.Time) error {
	tasks, err := loadTasks(ctx, state, id)
	if err != nil {
		return err
	}
	if len(tasks) == 0 {
		return nil
	}
	t := &tasks[0]
	before, err := t.Work(ctx, state)
	if err != nil {
		return err
	}
	after := before.union(w)
	t.Deadline = deadline
	changes := t.setWork(&after)
	saved, err := t.Save()
	if err != nil {
		return err
	}
	_, err = state.UpdateState(ctx, append(changes, saved...)...)
	return err
}
