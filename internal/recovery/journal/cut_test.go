package journal

import (
	"context"
	"fmt"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/objstore"
)

func TestCutOfManyOffsetsDuringCommits(t *testing.T) {
	x := tiertest.New(t, func(d objstore.Driver) objstore.Driver { return d })
	offset := func(group string, by txn.Number) catalog.StateChange {
		c := topic.Commits{Partitions: map[int32]topic.CommittedOffset{0: {Transaction: uint64(by)}}}
		return c.Put(txn.OffsetKey(topic.CommitKey(group, "t")))
	}
	var idle []catalog.StateChange
	for i := range catalog.MaxPage {
		idle = append(idle, offset(fmt.Sprint("idle", i), 0))
	}
	_, err := x.Catalog.UpdateState(t.Context(), idle...)
	ok(t, err)

	// Before every query, a transaction commits the offset that sorts last.
	head := txn.Head{Next: txn.Lanes}
	busy := verbs.Around(x.Catalog, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
		last := offset("last", head.Next)
		head.Next += txn.Lanes
		stored, err := x.Catalog.UpdateState(ctx, head.Put(), last)
		ok(t, err)
		head.Version = stored[0].Version
		return do(ctx)
	})
	s, err := readCut(t.Context(), busy, &cutSummary{}, false)
	if ok(t, err); len(s.Offsets) != catalog.MaxPage+1 {
		t.Fatalf("the cut has %d records of offsets", len(s.Offsets))
	}
	last, _ := topic.DecodeCommits(s.Offsets[catalog.MaxPage].Value)
	if by := txn.Number(last.Partitions[0].Transaction); by != s.Heads[0].Next-txn.Lanes {
		t.Errorf("the offset is from transaction %d, and the head's next number is %d", by, s.Heads[0].Next)
	}
}
