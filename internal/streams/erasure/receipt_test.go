package erasure

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/segment"
)

// receiptStore is a catalog in which every step must succeed.
type receiptStore struct {
	catalog.Catalog
	t        *testing.T
	requests int
}

func newReceiptStore(t *testing.T) *receiptStore {
	t.Parallel()
	s := &receiptStore{Catalog: memory.New(memory.Options{}), t: t}
	_, err := s.Init(t.Context(), segment.UUID{1})
	s.commit(nil, err)
	return s
}

func (s *receiptStore) commit(changes []catalog.StateChange, err error) {
	s.t.Helper()
	if err == nil && len(changes) > 0 {
		_, err = s.UpdateState(s.t.Context(), changes...)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *receiptStore) erase(reference string, rows uint64, w Work) Receipt {
	s.t.Helper()
	s.requests++
	r, changes, err := PrepareReceipt(s.t.Context(), s, Receipt{ID: fmt.Sprintf("%08x", s.requests), Kind: KindErase, Reference: reference, Rows: rows}, w, Search{})
	s.commit(changes, err)
	return r
}

func (s *receiptStore) onlyTask() (*Task, Work) {
	s.t.Helper()
	tasks, err := Tasks(s.t.Context(), s, "")
	if err != nil || len(tasks) != 1 {
		s.t.Fatalf("the tasks are %+v, %v; want one", tasks, err)
	}
	w, err := tasks[0].Work(s.t.Context(), s)
	s.commit(nil, err)
	return &tasks[0], w
}

func (s *receiptStore) complete() {
	s.t.Helper()
	task, _ := s.onlyTask()
	task.State, task.Completed = Complete, time.Now()
	s.commit(task.Save())
}

func (s *receiptStore) count(prefix string) int {
	records, err := catalog.AllState(s.t.Context(), s, prefix)
	s.commit(nil, err)
	return len(records)
}

func TestARepeatContinuesItsReceipt(t *testing.T) {
	s := newReceiptStore(t)
	many := Work{Serial: 1}
	for i := range 2*targetsPerPage + 1 {
		many.Targets = append(many.Targets, Target{Stream: Tag(i)})
	}
	first := s.erase("T-81", 5, many)
	stale, _ := s.onlyTask()
	if again := s.erase("T-81", 0, many); again.ID != first.ID || again.Rows != 5 || !again.Deadline.Equal(first.Deadline) {
		t.Errorf("a repeat without new rows has %+v, want %+v", again, first)
	}
	more := s.erase("T-81", 2, Work{Serial: 2, Targets: []Target{{Stream: 1}, {Stream: 1 << 40}}})
	if _, w := s.onlyTask(); more.ID != first.ID || more.Rows != 7 || w.Serial != 2 || len(w.Targets) != len(many.Targets)+1 {
		t.Errorf("a repeat with new rows has %+v, with %d targets up to serial %d", more, len(w.Targets), w.Serial)
	}
	stale.State = Complete
	changes, _ := stale.Save()
	if _, err := s.UpdateState(t.Context(), changes...); !errors.Is(err, catalog.ErrConflict) {
		t.Fatalf("a check that began before the repeat completed the receipt: %v", err)
	}

	s.complete()
	if n := s.count(targetKeys) + s.count(progressKeys); n != 0 {
		t.Errorf("a complete receipt keeps %d records of its work", n)
	}
	if again := s.erase("T-81", 0, many); again.ID != first.ID || again.State != Complete {
		t.Errorf("a repeat with nothing new has %+v", again)
	}
	deleted := Work{Targets: []Target{{Stream: 1, Before: segment.Pos{Epoch: 1, Seq: 9}}}}
	if again := s.erase("T-81", 0, deleted); again.ID == first.ID || again.State != Pending {
		t.Errorf("a repeat with deleted rows to cover has %+v", again)
	}
	if s.erase("", 1, Work{}).ID == s.erase("", 0, Work{}).ID {
		t.Error("requests without a reference share a receipt")
	}
	if found, err := Find(t.Context(), s, "T-81"); err != nil || len(found) != 2 || found[1].ID != first.ID {
		t.Errorf("the reference finds %+v, %v", found, err)
	}
}

func TestReopenCoversEveryEntry(t *testing.T) {
	s := newReceiptStore(t)
	s.erase("old", 1, Work{Serial: 1})
	s.complete()
	snapshot := time.Now()
	r := s.erase("new", 1, Work{Serial: 2})
	s.complete()
	n, err := Reopen(t.Context(), s, snapshot, 3, &Work{})
	task, w := s.onlyTask()
	if n != 1 || err != nil || task.ID != r.ID || !task.Completed.IsZero() || !w.All || w.Serial != 3 {
		t.Errorf("reopened %d, %v: %+v with %+v", n, err, task, w)
	}
}

func TestPruneKeepsTheNewestOfEachSort(t *testing.T) {
	s := newReceiptStore(t)
	pending, oldest := s.erase("pending", 1, Work{}), Receipt{}
	var changes []catalog.StateChange
	for i := range KeptReceipts + 3 {
		r := Receipt{ID: fmt.Sprintf("20270104T052130Z-%08x", i), State: Complete, Reference: fmt.Sprint("T-", i), Requested: pending.Requested.Add(time.Duration(i+1) * time.Second)}
		switch i {
		case 0:
			r.Reference = ""
		case 1:
			oldest = r
			changes = append(changes, catalog.StateChange{Key: r.repeatKey(), Value: []byte(r.ID)})
		}
		value, err := json.Marshal(&r)
		s.commit(nil, err)
		changes = append(changes, catalog.StateChange{Key: receiptKeys + r.ID, Value: value})
	}
	for page := range slices.Chunk(changes, catalog.MaxPage) {
		s.commit(page, nil)
	}
	pruned, _, err := PreparePrune(t.Context(), s)
	s.commit(pruned, err)
	found, err := Find(t.Context(), s, oldest.Reference)
	if n := s.count(receiptKeys); err != nil || len(found) != 0 || n != KeptReceipts+2 || s.count(repeatKeys) != 1 {
		t.Errorf("%d receipts remain, and of the oldest %+v, %v", n, found, err)
	}
}

func TestWorkCoversAStreamsChainInEachEpoch(t *testing.T) {
	t.Parallel()
	one, two := segment.Chain{Epoch: 1}, segment.Chain{Epoch: 2, Shard: segment.ShardOf("s", 2)}
	chains := []catalog.ChainRow{
		{Chain: one, NextSeq: 51, WatermarkSeq: 10},
		{Chain: two, NextSeq: 90},
		{Chain: segment.Chain{Epoch: 2, Shard: 1 - two.Shard}, NextSeq: 90},
		{Chain: segment.Chain{Epoch: 3}, NextSeq: 5},
	}
	s := &catalog.Stream{Name: "s", Last: segment.Pos{Epoch: 2, Seq: 40}}
	for _, c := range []struct {
		before, last segment.Pos
		one, two     segment.Seq
	}{
		{one: 10},
		{last: segment.Pos{Epoch: 1, Seq: 30}, one: 30},
		{before: segment.Pos{Epoch: 2, Seq: 8}, last: segment.Pos{Epoch: 1, Seq: 30}, one: 50, two: 7},
		{before: segment.Pos{Epoch: 3, Seq: 1}, one: 50, two: 40},
	} {
		var w Work
		w.Add(s, Target{Before: c.before}, c.last, chains)
		if !maps.Equal(w.Through, map[segment.Chain]segment.Seq{one: c.one, two: c.two}) || w.Expired[one] != 10 {
			t.Errorf("%+v: the work is %+v", c, w)
		}
	}
}

func TestCheckReference(t *testing.T) {
	t.Parallel()
	for reference, ok := range map[string]bool{"": true, "Löschung 81/a": true, "a\nb": false, "\xff": false, strings.Repeat("x", MaxReference+1): false} {
		if err := CheckReference(reference); (err == nil) != ok {
			t.Errorf("%q: %v", reference, err)
		}
	}
}

func FuzzDecodeTargets(f *testing.F) {
	f.Add(encodeTargets([]Target{{Stream: 7, Before: segment.Pos{Epoch: 2, Seq: 1 << 40}, Replaced: true}, {Stream: 9}}))
	f.Fuzz(func(t *testing.T, page []byte) {
		targets, ok := decodeTargets(page)
		if again, _ := decodeTargets(encodeTargets(targets)); ok && !slices.Equal(again, targets) {
			t.Errorf("%+v became %+v", targets, again)
		}
	})
}
