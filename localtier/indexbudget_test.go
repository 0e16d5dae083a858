package localtier

import (
	"testing"

	"github.com/strandline/strandline/segment"
)

func TestIndexesShareTheirBudget(t *testing.T) {
	budget := newIndexBudget(800*indexedFrameBytes, 4)
	for _, step := range []struct {
		name         string
		shard        segment.Shard
		frames, want int
	}{
		{"the first busy shard borrows", 0, 1000, 500},
		{"the second keeps its equal share", 1, 1000, 100},
		{"the first shrinks", 0, 200, 200},
		{"the second borrows the rest", 1, 1000, 400},
	} {
		x := &index{maxHeld: maxHeldFrames, budget: budget, shard: step.shard}
		for x.held < step.frames {
			table := newFrameTable()
			table.n = 50
			x.segs = append(x.segs, &segmentIndex{table: table})
			x.held += table.n
		}
		x.makeRoom(nil)
		if x.held != step.want {
			t.Errorf("%s: %d frames are indexed, want %d", step.name, x.held, step.want)
		}
	}
}

func TestIndexKeepsItsBudgetAfterQuarantine(t *testing.T) {
	const shards, stream = 2, "s"
	w := newWorld(t, shards)
	a := w.open("a")
	w.mustAppend(a, stream, AckShared, "one")
	abandon(t, a)
	b := w.open("b", steal)
	w.mustAppend(b, stream, AckShared, "two")
	w.mustClose(b)

	reopened := w.open("a", func(o *Options) { o.Config.IndexBytes = 1 << 20 })
	defer w.mustClose(reopened)
	written := segment.ShardOf(stream, shards)
	if reopened.shards[written].owner == a.shards[written].owner {
		t.Fatal("the directory was not replaced")
	}
	for n, s := range reopened.shards {
		if s.index.budget == nil || s.index.budget != reopened.limits.indexes {
			t.Errorf("the index of shard %d does not use the writer's budget", n)
		}
		if s.index.shard != n {
			t.Errorf("the index of shard %d borrows as shard %d", n, s.index.shard)
		}
	}
}
