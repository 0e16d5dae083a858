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
	// Partial receipts are counted apart, so that complete ones never displace them.
	KeptReceipts = 10_000
	// prunedAtOnce keeps the changes of one transaction below catalog.MaxPage.
	prunedAtOnce = 500
	// leastCheckTime is the least that a deadline allows for the rewrite and the check.
	leastCheckTime = 30 * time.Second
)

// CheckTime is what a deadline allows for an auditor's own work, besides the graces.
func CheckTime(readGrace time.Duration) time.Duration { return max(readGrace/4, leastCheckTime) }

// CheckEvery is how often an auditor checks the pending receipts. It is at most half of CheckTime.
func CheckEvery(readGrace time.Duration) time.Duration { return readGrace / 8 }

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

// request is one call of PrepareReceipt.
type request struct {
	Receipt
	work          Work
	search        Search
	coverage      Coverage
	now, deadline time.Time
}

// PrepareReceipt returns a request's receipt, and the conditional changes that store it and narrow the
// gaps of earlier ones. There are none if an earlier receipt already covers the request. After
// catalog.ErrConflict, prepare again.
//
// r.ID is the random part of a new ID. If the same caller has made the same request with the same
// reference, its pending or partial receipt is continued instead. With a whole ID, that receipt is updated.
func PrepareReceipt(ctx context.Context, cat catalog.Catalog, r Receipt, w Work, s Search) (Receipt, []catalog.StateChange, error) {
	now, deadline, err := deadlineFrom(ctx, cat)
	if err != nil {
		return Receipt{}, nil, err
	}
	q := &request{Receipt: r, work: w, search: s, coverage: s.coverage(r.RequestedBy, now), now: now, deadline: deadline}
	open, err := q.findOpen(ctx, cat)
	if err != nil {
		return Receipt{}, nil, err
	}
	own, changes, err := q.prepareOwn(ctx, cat, open)
	if err != nil {
		return Receipt{}, nil, err
	}
	others, err := q.resolveOthers(ctx, cat, open, own.ID)
	return own.Receipt, append(changes, others...), err
}

func (q *request) prepareOwn(ctx context.Context, state catalog.StateStore, open []Task) (*Task, []catalog.StateChange, error) {
	update := isID(q.ID)
	if i := slices.IndexFunc(open, func(t Task) bool { return t.repeatKey() == q.repeatKey() && q.repeats(&t) }); i >= 0 && !update {
		changes, err := q.extend(ctx, state, &open[i])
		return &open[i], changes, err
	}
	if q.coverage.recorded() && !update { // a receipt has the gaps of only one search
		return q.create(nil)
	}
	earlier, repeatVersion, err := findEarlier(ctx, state, &q.Receipt)
	if err != nil {
		return nil, nil, err
	}
	if earlier != nil && (update || earlier.State == Pending) {
		changes, err := q.extend(ctx, state, earlier)
		return earlier, changes, err
	}
	if earlier != nil && earlier.State == Complete && q.addsNothing() {
		return earlier, nil, nil
	}
	return q.create(&repeatVersion)
}

func (q *request) addsNothing() bool { return q.Rows+q.Superseded == 0 && !q.work.coversDeleted() }

// create returns a new receipt. With a repeatVersion, any later request of the caller with the same
// reference and selection can continue it, also through a server of release 0.7.0.
func (q *request) create(repeatVersion *int64) (*Task, []catalog.StateChange, error) {
	t := &Task{Receipt: q.Receipt}
	if !isID(t.ID) {
		t.ID = q.now.Format(idTime) + "-" + t.ID
	}
	t.Requested, t.Deadline = q.now, q.deadline
	gaps, err := t.setCoverage(q.coverageOf(t), q.search.Kept)
	if err != nil {
		return nil, nil, err
	}
	w := q.work.union(&Work{})
	changes := append(t.setWork(&w), gaps...)
	if t.Reference != "" && repeatVersion != nil {
		changes = append(changes, catalog.StateChange{Key: t.repeatKey(), Value: []byte(t.ID), Expect: *repeatVersion})
	}
	saved, err := t.Save()
	return t, append(changes, saved...), err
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

// extend adds the request to its earlier receipt.
func (q *request) extend(ctx context.Context, state catalog.StateStore, t *Task) ([]catalog.StateChange, error) {
	gaps, err := q.narrow(ctx, state, t, t.ID)
	if err != nil {
		return nil, err
	}
	before, err := t.Work(ctx, state)
	if err != nil {
		return nil, err
	}
	after := before.union(&q.work)
	samePending := t.State == Pending && after.equal(&before) && !q.work.omitsDeleted
	sameWork := samePending || t.State == Partial && q.addsNothing()
	newEvents, newNames := t.LinkEvents(q.Events...), t.addNamed(q.Named)
	if sameWork && q.Rows+q.Superseded == 0 && len(gaps) == 0 && t.Unfinished == q.Unfinished {
		if newEvents || newNames {
			return t.Save()
		}
		return nil, nil
	}
	if t.Unfinished || q.ID == t.ID { // both requests counted the same rows
		t.Rows = max(t.Rows, q.Rows)
	} else {
		t.Rows += q.Rows
	}
	t.Superseded += q.Superseded
	t.Streams = max(t.Streams, q.Streams)
	t.RowsEstimated = t.RowsEstimated || q.RowsEstimated
	t.Unfinished = q.Unfinished
	if isRetry := q.ID == t.ID && t.State == Pending; !isRetry {
		t.Deadline = q.deadline
	}
	changes := t.setWork(&after)
	saved, err := t.Save()
	return slices.Concat(changes, gaps, saved), err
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

// PreparePrune returns the changes that delete some of the oldest receipts beyond KeptReceipts, and
// those of them that have gaps. It reads every receipt, so call it only after one has finished or become Accepted.
func PreparePrune(ctx context.Context, state catalog.StateStore) (_ []catalog.StateChange, withGaps []Receipt, _ error) {
	all, err := Receipts(ctx, state)
	if err != nil {
		return nil, nil, err
	}
	type sort struct{ hasReference, hasGaps bool }
	var ids []string
	newer := map[sort]int{}
	for i := range all {
		if !all[i].prunable() {
			continue
		}
		s := sort{all[i].Reference != "", all[i].Coverage.open()}
		newer[s]++
		if newer[s] > KeptReceipts {
			ids = append(ids, all[i].ID)
		}
	}
	tasks, err := loadTasks(ctx, state, ids[max(0, len(ids)-prunedAtOnce):]...)
	if err != nil {
		return nil, nil, err
	}
	tasks = slices.DeleteFunc(tasks, func(t Task) bool { return !t.prunable() })
	for i := range tasks {
		if tasks[i].Coverage.open() {
			withGaps = append(withGaps, tasks[i].Receipt)
		}
	}
	changes, err := dropAll(ctx, state, tasks)
	return changes, withGaps, err
}

func (r *Receipt) prunable() bool { return r.State != Pending || r.Accepted }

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
		completedEarlier := r.State != Pending && !r.Completed.After(completedAfter)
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
		if r.State != Pending {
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
	changes, err := tasks[0].addWork(ctx, state, w, deadline)
	if err != nil {
		return err
	}
	_, err = state.UpdateState(ctx, changes...)
	return err
}
