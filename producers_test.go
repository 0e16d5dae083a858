package strandline

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// A pooled producer is refused if the shard has lost its earlier appends, and recognised if an
// attempt whose result was lost is retried in the next epoch.
func TestPooledProducerAfterAGapAndAReshard(t *testing.T) {
	if testing.Short() {
		t.Skip("a reshard takes several seconds")
	}
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, dir := t.Context(), t.TempDir()
	db, err := Open(ctx, Options{Dir: dir, Shards: 1})
	check(err)
	defer func() { check(db.Close()) }()
	attempt := func(payload string, p *pooledProducer) localtier.Result {
		t.Helper()
		a := broker.Append{Stream: "s", Rows: []Record{{Payload: []byte(payload), Time: localtier.NoTime}}, Unique: true}
		res, err := db.appendPooled(ctx, db.session(ctx), a, p)
		check(err)
		return res
	}

	var first, second, afterGap, unanswered, nextEpoch pooledProducer
	attempt("first", &first)
	if attempt("second", &second); second.Name != first.Name || second.Sequence != 2 {
		t.Errorf("%+v was not reused: %+v", first, second)
	}
	chain := db.session(ctx).ChainOf("s")
	ahead := db.producers.Take(chain)
	ahead.Sequence = 8
	db.producers.Put(ahead, chain)
	attempt("after a gap", &afterGap)
	idle := db.producers.Take(chain) // a new one, if none is idle
	if id, sequence := segment.OriginalProducer(afterGap.Name, afterGap.Sequence); id != first.Name || sequence != 9 || idle.Sequence != 1 {
		t.Errorf("resumed as %+v, with %+v idle", afterGap, idle)
	}

	want := attempt("unanswered", &unanswered)
	n, err := node.Open(ctx, node.Config{Dir: dir}, node.ModeWrite)
	check(err)
	check(errors.Join((&node.Reshard{Node: n, Drain: time.Hour}).Run(ctx, node.Change{Epoch: func(top catalog.Topology) (catalog.Topology, error) {
		top.Shards = 2
		return top, nil
	}}), n.Close()))
	_, err = db.Append(ctx, "other", nil) // waits for the next epoch
	check(err)
	if got := attempt("unanswered", &unanswered); !got.Repeated || got.Epoch != want.Epoch || got.First != want.First {
		t.Errorf("the retry returned %+v, want %+v", got, want)
	}
	if attempt("next epoch", &nextEpoch); nextEpoch.Name == unanswered.Name {
		t.Errorf("%+v was reused in the next epoch", unanswered)
	}

	var stored []string
	for row, err := range db.Rows(ctx, "s", ReadOptions{}) {
		check(err)
		stored = append(stored, string(row.Payload))
	}
	if want := []string{"first", "second", "after a gap", "unanswered", "next epoch"}; !slices.Equal(stored, want) {
		t.Errorf("stored %q, want %q", stored, want)
	}
}
