package producerpool

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/segment"
)

func TestProducerIsReusedOnlyInItsChain(t *testing.T) {
	home, otherShard, nextEpoch := segment.Chain{Epoch: 1}, segment.Chain{Epoch: 1, Shard: 1}, segment.Chain{Epoch: 2}
	for name, c := range map[string]struct {
		storedIn, next segment.Chain // of the second append, and of the third
		reused         bool
	}{
		"same chain":              {home, home, true},
		"next in another shard":   {home, otherShard, false},
		"next in another epoch":   {home, nextEpoch, false},
		"strayed, next follows":   {otherShard, otherShard, false},
		"strayed, next is home":   {otherShard, home, false},
		"resharded, next follows": {nextEpoch, nextEpoch, false},
	} {
		var pool Pool[string]
		first := pool.Take(segment.Chain{}) // a new producer may go anywhere
		first.Last = "first"
		pool.Put(first, home)
		second := pool.Take(home)
		if second.Name != first.Name || second.Sequence != 2 || second.Last != "first" {
			t.Errorf("%s: %+v follows %+v", name, second, first)
		}
		if concurrent := pool.Take(home); concurrent.Name == second.Name {
			t.Errorf("%s: %+v was lent twice", name, concurrent)
		}
		pool.Put(second, c.storedIn)
		wantSequence := uint64(1)
		if c.reused {
			wantSequence = 3
		}
		if third := pool.Take(c.next); (third.Name == first.Name) != c.reused || third.Sequence != wantSequence {
			t.Errorf("%s: %+v follows %+v", name, third, second)
		}
	}
}

func TestResumeNamesTheRefusedAppend(t *testing.T) {
	p := Producer[struct{}]{Name: "p", Sequence: 7}
	p.Resume()
	if name, sequence := segment.OriginalProducer(p.Name, p.Sequence); p.Name == "p" || name != "p" || sequence != 7 {
		t.Errorf("resumed as %+v", p)
	}
	p = Producer[struct{}]{Name: strings.Repeat("p", segment.MaxProducerName), Sequence: 7}
	p.Resume()
	if len(p.Name) != nameBytes || p.Sequence != 1 {
		t.Errorf("a name that cannot grow was resumed as %+v", p)
	}
}

func TestLateResultOfThePreviousEpochKeepsThePool(t *testing.T) {
	before, after := segment.Chain{Epoch: 1}, segment.Chain{Epoch: 2}
	var pool Pool[struct{}]
	pool.Put(pool.Take(before), before)
	reused, fresh := pool.Take(before), pool.Take(before)
	current := pool.Take(after)
	pool.Put(current, after)
	pool.Put(reused, before)
	pool.Put(fresh, before)
	if got := pool.Take(after); got.Name != current.Name {
		t.Errorf("got %+v, want the idle producer %s", got, current.Name)
	}
}

// A deployment that was restored or replaced may have a lower epoch.
func TestPoolFollowsALowerEpoch(t *testing.T) {
	before, after := segment.Chain{Epoch: 2}, segment.Chain{Epoch: 1}
	var pool Pool[struct{}]
	pool.Put(pool.Take(before), before)
	current := pool.Take(after)
	pool.Put(current, after)
	if got := pool.Take(after); got.Name != current.Name {
		t.Errorf("got %+v, want the idle producer %s", got, current.Name)
	}
}
