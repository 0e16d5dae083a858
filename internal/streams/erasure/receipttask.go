package erasure

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// TasksPerPage is the most tasks that Tasks returns.
const TasksPerPage = 1000

// Task is a pending receipt with the auditor's progress. A request that adds to its work resets that progress.
type Task struct {
	Receipt
	// Rewritten is when its rewrite was first seen to be finished.
	Rewritten time.Time
	// SlotsDeleted is when its slots were first seen to be deleted. Only a short read grace needs it.
	SlotsDeleted time.Time
	// MirrorKeys are the keys that it waits for, once KeysListed is set.
	MirrorKeys []string
	KeysListed bool
	// Listing is a hash of the deletes that the first check found under Work.Prefixes.
	Listing uint64

	scope                           scope
	receiptVersion, progressVersion int64
}

// scope is a Work without its targets, which have pages of their own.
type scope struct {
	Chains []chainScope `json:"chains,omitempty"`
	Serial uint64       `json:"serial,omitempty"`
	All    bool         `json:"all,omitempty"`
	Pages  int          `json:"pages,omitempty"`

	Prefixes []Prefix `json:"prefixes,omitempty"`
}

type chainScope struct {
	Epoch   segment.Epoch `json:"epoch"`
	Shard   segment.Shard `json:"shard"`
	Through segment.Seq   `json:"through"`
	Expired segment.Seq   `json:"expired,omitempty"`
}

// progress is the record that exists while a receipt is pending.
type progress struct {
	scope
	Rewritten    time.Time `json:"rewritten_at,omitzero"`
	SlotsDeleted time.Time `json:"slots_deleted_at,omitzero"`
	MirrorKeys   []string  `json:"mirror_keys,omitempty"`
	KeysListed   bool      `json:"keys_listed,omitempty"`
	Listing      uint64    `json:"listing,omitempty"`
}

// Tasks returns the next pending receipts, by ID. Only an empty page ends the listing.
func Tasks(ctx context.Context, state catalog.StateStore, afterID string) ([]Task, error) {
	for {
		page, err := state.ListState(ctx, progressKeys, progressKeys+afterID, TasksPerPage)
		if err != nil {
			return nil, fmt.Errorf("list the pending receipts: %w", err)
		}
		ids := make([]string, len(page.Records))
		for i := range page.Records {
			ids[i] = strings.TrimPrefix(page.Records[i].Key, progressKeys)
		}
		tasks, err := loadTasks(ctx, state, ids...)
		if err != nil {
			return nil, err
		}
		tasks = slices.DeleteFunc(tasks, func(t Task) bool { return t.State != Pending })
		if len(tasks) > 0 || !page.More {
			return tasks, nil
		}
		afterID = ids[len(ids)-1]
	}
}

// loadTasks returns the receipts that exist, finished ones too. One query reads each with its progress and gaps.
func loadTasks(ctx context.Context, state catalog.StateStore, ids ...string) ([]Task, error) {
	var keys []string
	for _, id := range ids {
		keys = append(keys, receiptKeys+id, progressKeys+id, coverageKeys+id)
	}
	records, err := statetable.GetStates(ctx, state, keys)
	if err != nil {
		return nil, fmt.Errorf("read the receipts: %w", err)
	}
	var tasks []Task
	for _, id := range ids {
		receipt, exists := records[receiptKeys+id]
		if !exists {
			continue
		}
		t := Task{receiptVersion: receipt.Version, progressVersion: records[progressKeys+id].Version}
		if err := t.decode(receipt, records[coverageKeys+id]); err != nil {
			return nil, err
		}
		var p progress
		if err := statetable.Decode(records[progressKeys+id], &p); err != nil {
			return nil, err
		}
		t.scope, t.Rewritten, t.MirrorKeys, t.KeysListed = p.scope, p.Rewritten, p.MirrorKeys, p.KeysListed
		t.SlotsDeleted, t.Listing = p.SlotsDeleted, p.Listing
		tasks = append(tasks, t)
	}
	return tasks, nil
}

// CountPending reads every pending receipt.
func CountPending(ctx context.Context, state catalog.StateStore, now time.Time) (Totals, error) {
	var totals Totals
	for after := ""; ; {
		tasks, err := Tasks(ctx, state, after)
		if err != nil {
			return Totals{}, err
		}
		if len(tasks) == 0 {
			return totals, nil
		}
		for i := range tasks {
			totals.Pending++
			if tasks[i].Overdue(now) {
				totals.Overdue++
			}
			after = tasks[i].ID
		}
	}
}

func (t *Task) targetKey(page int) string { return targetKeys + t.ID + "/" + strconv.Itoa(page) }

// Work reads the task's targets. If they have changed since the task was read, so that a page is
// missing, the error is catalog.ErrConflict. Save notices any other change.
func (t *Task) Work(ctx context.Context, state catalog.StateStore) (Work, error) {
	w := Work{Serial: t.scope.Serial, All: t.scope.All, Prefixes: t.scope.Prefixes}
	for _, c := range t.scope.Chains {
		chain := segment.Chain{Epoch: c.Epoch, Shard: c.Shard}
		raise(&w.Through, chain, c.Through)
		if c.Expired > 0 {
			raise(&w.Expired, chain, c.Expired)
		}
	}
	keys := make([]string, t.scope.Pages)
	for i := range keys {
		keys[i] = t.targetKey(i)
	}
	pages, err := statetable.GetStates(ctx, state, keys)
	if err != nil {
		return Work{}, fmt.Errorf("read the targets of receipt %s: %w", t.ID, err)
	}
	for _, key := range keys {
		targets, ok := decodeTargets(pages[key].Value)
		if !ok {
			return Work{}, t.unreadable(ctx, state, key)
		}
		w.Targets = append(w.Targets, targets...)
	}
	return w, nil
}

// unreadable tells a damaged page from one that was deleted with its task.
func (t *Task) unreadable(ctx context.Context, state catalog.StateStore, key string) error {
	version, err := statetable.Load(ctx, state, progressKeys+t.ID, &progress{})
	if err != nil {
		return err
	}
	if version != t.progressVersion {
		return fmt.Errorf("%w: receipt %s has changed", catalog.ErrConflict, t.ID)
	}
	return statetable.Unreadable(key)
}

// setWork resets the progress, and returns the changes of the targets. w must include the earlier work.
func (t *Task) setWork(w *Work) []catalog.StateChange {
	t.State, t.Accepted, t.Buckets, t.Caveats = Pending, false, nil, nil
	t.Checked, t.Completed, t.SlotsDeleted = time.Time{}, time.Time{}, time.Time{}
	t.Reasons = []Reason{{ReasonNotCheckedYet, "no auditor has checked the buckets yet"}}
	t.Rewritten, t.MirrorKeys, t.KeysListed, t.Listing = time.Time{}, nil, false, 0
	return t.setScope(w)
}

// ReplacePrefixes returns the changes that store the targets of w.Prefixes instead of those. It
// keeps the progress. Apply them together with those of Save.
func (t *Task) ReplacePrefixes(w *Work, targets []Target) []catalog.StateChange {
	listed := w.union(&Work{Targets: targets})
	listed.Prefixes = nil
	return t.setScope(&listed)
}

func (t *Task) setScope(w *Work) []catalog.StateChange {
	t.scope = scope{Serial: w.Serial, All: w.All, Prefixes: w.Prefixes}
	for c, seq := range w.Through {
		t.scope.Chains = append(t.scope.Chains, chainScope{c.Epoch, c.Shard, seq, w.Expired[c]})
	}
	slices.SortFunc(t.scope.Chains, func(a, b chainScope) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Shard, b.Shard))
	})
	var changes []catalog.StateChange
	for page := range slices.Chunk(w.Targets, targetsPerPage) {
		changes = append(changes, catalog.StateChange{Key: t.targetKey(len(changes)), Value: encodeTargets(page), Expect: catalog.AnyVersion})
	}
	t.scope.Pages = len(changes)
	return changes
}

// addWork returns the changes that make the task pending, with more work and a new deadline.
func (t *Task) addWork(ctx context.Context, state catalog.StateStore, w *Work, deadline time.Time) ([]catalog.StateChange, error) {
	before, err := t.Work(ctx, state)
	if err != nil {
		return nil, err
	}
	after := before.union(w)
	t.Deadline = deadline
	changes := t.setWork(&after)
	saved, err := t.Save()
	return append(changes, saved...), err
}

// Save returns the changes that store the task unless it has changed since it was read. With a final
// State, they delete its progress and targets. Read the task again before the next Save.
func (t *Task) Save() ([]catalog.StateChange, error) {
	receipt, err := json.Marshal(&t.Receipt)
	if err != nil {
		return nil, fmt.Errorf("encode receipt %s: %w", t.ID, err)
	}
	changes := []catalog.StateChange{{Key: receiptKeys + t.ID, Value: receipt, Expect: t.receiptVersion}}
	if t.State != Pending {
		return append(changes, t.deleteProgress()...), nil
	}
	value, err := json.Marshal(progress{t.scope, t.Rewritten, t.SlotsDeleted, t.MirrorKeys, t.KeysListed, t.Listing})
	if err != nil {
		return nil, fmt.Errorf("encode the progress of receipt %s: %w", t.ID, err)
	}
	return append(changes, catalog.StateChange{Key: progressKeys + t.ID, Value: value, Expect: t.progressVersion}), nil
}

func (t *Task) deleteProgress() []catalog.StateChange {
	if t.progressVersion == 0 {
		return nil
	}
	changes := []catalog.StateChange{{Key: progressKeys + t.ID, Expect: t.progressVersion, Delete: true}}
	for i := range t.scope.Pages {
		changes = append(changes, catalog.StateChange{Key: t.targetKey(i), Expect: catalog.AnyVersion, Delete: true})
	}
	return changes
}

// Drop returns the changes that delete the whole receipt, unless it has changed since it was read.
func (t *Task) Drop(ctx context.Context, state catalog.StateStore) ([]catalog.StateChange, error) {
	return dropAll(ctx, state, []Task{*t})
}

func dropAll(ctx context.Context, state catalog.StateStore, tasks []Task) ([]catalog.StateChange, error) {
	var keys []string
	for i := range tasks {
		if tasks[i].Reference != "" {
			keys = append(keys, tasks[i].repeatKey())
		}
	}
	newest, err := statetable.GetStates(ctx, state, keys)
	if err != nil {
		return nil, fmt.Errorf("read the receipts' references: %w", err)
	}
	var changes []catalog.StateChange
	for i := range tasks {
		t := &tasks[i]
		changes = append(changes, catalog.StateChange{Key: receiptKeys + t.ID, Expect: t.receiptVersion, Delete: true})
		changes = append(changes, t.deleteProgress()...)
		if t.Coverage.recorded() {
			changes = append(changes, t.deleteCoverage()...)
		}
		if r := newest[t.repeatKey()]; string(r.Value) == t.ID {
			changes = append(changes, catalog.StateChange{Key: r.Key, Expect: r.Version, Delete: true})
		}
	}
	return changes, nil
}
