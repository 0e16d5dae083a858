package partitions

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"

	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

func TestNumberingContinuesAtTheSavedEnd(t *testing.T) {
	t.Parallel()
	l := newFakeLog(t)
	l.producesAt(batchOf("a", "b"), 0)
	l.absorbed = 2
	l.shard.SaveEnds(t.Context(), 0)
	l.restart()
	a := cut(batchOf("c"))
	if err := l.shard.Number(a, [][]segment.Row{a.Rows}); !errors.Is(err, ErrNotLoaded) {
		t.Fatalf("numbering before the load: %v", err)
	}
	l.must(l.shard.LoadMany(t.Context(), []string{partition}))
	if !l.shard.Loaded(partition) {
		t.Error("LoadMany left the partition out")
	}
	l.producesAt(batchOf("c", "d"), 2)
	for i, row := range l.rows {
		if r, _ := topic.FromRow(row); r.Offset != int64(i) {
			t.Errorf("row %d has offset %d", i, r.Offset)
		}
	}
}

func TestMirroredRowsAreVisibleButNotSaved(t *testing.T) {
	t.Parallel()
	l := newFakeLog(t)
	for i := range int64(3) {
		l.producesAt(batchOf("v"), i)
	}
	l.endsAt(0)
	l.absorbed, l.mirrored = 1, 2
	l.endsAt(2)
	l.mirrored = 0 // a database failover must not move the end back
	l.endsAt(2)
	l.shard.SaveEnds(t.Context(), 0)
	if saved, _, err := topic.LoadEnd(t.Context(), l.cat, partition); err != nil || saved.Next != 1 {
		t.Errorf("saved %+v, %v; want offset 1", saved, err)
	}
}

func TestRollBackFreesOffsetsAndForgetsTransactions(t *testing.T) {
	t.Parallel()
	l := newFakeLog(t)
	l.producesAt(inTransaction(7), 0)
	l.producesAt(inTransaction(7), 1)
	l.producesAt(inTransaction(8), 2)
	l.rows = l.rows[:2]
	l.shard.RollBack(3)
	l.producesAt(batchOf("v"), 2)
	got, err := l.shard.Begins(t.Context(), partition, func(uint64) bool { return false })
	want := []topic.Begin{{Transaction: 7, Pos: segment.Pos{Epoch: 1, Seq: 1}}}
	if err != nil || !slices.Equal(got.Rows, want) {
		t.Errorf("got %v, %v; want %v", got.Rows, err, want)
	}
}

func TestAConfirmedFenceRefusesEndedTransactions(t *testing.T) {
	t.Parallel()
	l := newFakeLog(t)
	const ended = txn.Lanes // the first transaction of lane 0
	l.producesAt(inTransaction(ended), 0)
	fence := cleaned.Fence{Request: 1, Ended: [txn.Lanes]txn.Number{ended}}
	var err error
	l.fence, err = json.Marshal(fence)
	l.must(err)
	l.putState(statetable.WitnessAborts, l.fence)
	for range 2 {
		l.must(l.shard.opts.Topics.ConfirmFence(t.Context(), l.cat, []*Shard{l.shard}))
	}
	confirmed, err := l.cat.GetState(t.Context(), fence.ConfirmationKey(segment.Chain{Epoch: 1}, 1))
	if err != nil || string(confirmed.Value) != "2" || l.flushes != 1 {
		t.Errorf("confirmed seq %q with %d flushes, %v; want seq 2 with one", confirmed.Value, l.flushes, err)
	}
	l.refuses(inTransaction(ended), txn.ErrState)
	l.producesAt(inTransaction(ended+txn.Lanes), 1)
	l.restart()
	l.refuses(inTransaction(ended), txn.ErrState)
}
