package assign

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/segment"
)

func TestSlackNeedsLastingSlowness(t *testing.T) {
	const fast, slow = 300 * time.Millisecond, 400 * time.Millisecond
	for name, c := range map[string]struct {
		rounds []time.Duration
		failed bool
		delay  time.Duration
		want   time.Duration
	}{
		"fast":           {rounds: []time.Duration{fast, fast, fast}},
		"stall":          {rounds: []time.Duration{fast, 4 * time.Second, slow}},
		"outage":         {rounds: []time.Duration{DeadAfter, DeadAfter, DeadAfter}, failed: true},
		"slow":           {rounds: []time.Duration{slow, slow, slow, fast}, want: 2 * time.Second},
		"measured delay": {rounds: []time.Duration{5 * time.Second}, failed: true, delay: time.Second, want: 17 * time.Second},
		"very slow":      {rounds: []time.Duration{time.Minute, slow, slow}, want: MaxSlack},
		"recovered":      {rounds: []time.Duration{slow, slow, slow, fast, fast, fast}},
	} {
		var pace Pace
		m := Member{Quick: true}
		for _, took := range c.rounds {
			m.Slack = pace.Note(m, took, c.failed, latency.Delays{Catalog: c.delay})
		}
		if m.Slack != c.want {
			t.Errorf("%s: the slack is %v, want %v", name, m.Slack, c.want)
		}
	}
}

func TestOlderReleaseTakesSlackForLocalRows(t *testing.T) {
	for _, local := range []bool{false, true} {
		value := Claim{Slack: true, Local: local}.Put(segment.Chain{}).Value
		var older struct{ Local bool }
		if err := json.Unmarshal(value, &older); err != nil || !older.Local {
			t.Errorf("release 0.5.0 would preempt %s: %v", value, err)
		}
		if got := ClaimOf(catalog.StateRecord{Value: value}); got.Local != local || got.Slack == local {
			t.Errorf("%s became %+v", value, got)
		}
	}
}

// viewOf gives each member one shard.
func viewOf(members ...Member) *View {
	v := &View{Members: members}
	for i, m := range members {
		row := catalog.ChainRow{Chain: segment.Chain{Shard: segment.Shard(i)}, Term: 1}
		v.Shards = append(v.Shards, Shard{row, Claim{Member: m.ID, Term: 1, Slack: m.Slack > 0}})
	}
	return v
}

func TestTakerWaitsForSlackThatItHasNotSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Planner
		owner, state := Member{ID: "a", Version: -1, Quick: true, Slack: time.Second}, memory.New(memory.Options{})
		v := viewOf(owner)
		p.Observe(v, time.Now())
		owner.Slack = 20 * time.Second
		if _, err := state.UpdateState(t.Context(), owner.Put()); err != nil {
			t.Fatal(err)
		}
		if left := p.Incumbent(v, &v.Shards[0], "b").trustLeft(t.Context(), state); left != QuickTrust+owner.Slack {
			t.Errorf("the taker waits for %v", left)
		}
	})
}

func TestSlackExtendsTheWaitForAHeartbeat(t *testing.T) {
	const slack = 7 * time.Second
	for _, own := range []time.Duration{0, slack} {
		var p Planner
		v, began := viewOf(Member{ID: "a", Slack: slack - own}), time.Now()
		p.NoteDelays(own, latency.Delays{})
		for silence := time.Duration(0); silence <= DeadAfter+slack; silence += time.Second {
			p.Observe(v, began.Add(silence))
			if p.suspect("a") != (silence >= suspectAfter+slack) || p.dead("a") != (silence == DeadAfter+slack) {
				t.Errorf("after %v: suspect %t, dead %t", silence, p.suspect("a"), p.dead("a"))
			}
		}
	}
}

func TestSlackDoesNotHideACatalogOutage(t *testing.T) {
	const slack, gap = 7 * time.Second, 9 * time.Second
	for failedAfter, want := range map[time.Duration]bool{outageAfter: false, gap - time.Second: true} {
		var p Planner
		v, began := viewOf(Member{ID: "a"}), time.Now()
		p.NoteDelays(slack, latency.Delays{})
		p.Observe(v, began)
		p.Observe(v, began.Add(gap))
		p.NoteCatalogFailure(began.Add(gap + failedAfter))
		if outage := p.Observe(v, began.Add(2*gap)); outage != want || p.dead("a") == want {
			t.Errorf("with a failure %v after the last view: outage %t, dead %t", failedAfter, outage, p.dead("a"))
		}
		if p.Observe(v, began.Add(2*gap+time.Second)) {
			t.Error("the next view ended another outage")
		}
	}
}

func TestWhoIsLagging(t *testing.T) {
	member := func(catalogMillis, bucketMillis int) Member {
		return Member{Stable: true, Latency: latency.Report{Catalog: time.Duration(catalogMillis) * time.Millisecond}, BucketRead: time.Duration(bucketMillis) * time.Millisecond}
	}
	fast, slow := member(1, 20), member(400, 20)
	for name, c := range map[string]struct {
		members []Member // the first is the planner's
		want    bool
	}{
		"catalog":            {[]Member{slow, member(100, 20)}, true},
		"bucket":             {[]Member{member(1, 1000), fast}, true},
		"two of three":       {[]Member{slow, slow, fast}, true},
		"three of four":      {[]Member{slow, slow, slow, fast}, false},
		"not much slower":    {[]Member{slow, member(101, 20)}, false},
		"not slow":           {[]Member{member(199, 999), fast}, false},
		"slow in other ways": {[]Member{slow, member(1, 1000)}, false},
		"release 0.5.0":      {[]Member{slow, member(0, 0)}, false},
	} {
		var p Planner
		began := time.Now()
		for passed := time.Duration(0); passed <= lagAfter; passed += time.Second {
			for i := range c.members {
				m := &c.members[i]
				m.ID, m.Address, m.Version = string(rune('a'+i)), string(rune('a'+i)), m.Version+1
			}
			v := viewOf(c.members...)
			p.Observe(v, began.Add(passed))
			gives := len(p.Plan(v, c.members[0], nil).Give) > 0
			if gives != (c.want && passed == lagAfter) {
				t.Errorf("%s: after %v, it hands over: %t", name, passed, gives)
			}
		}
	}
}

func TestEachRelapseDoublesTheRecovery(t *testing.T) {
	var l lag
	var clock time.Duration
	for _, recovery := range []time.Duration{firstRecovery, 2 * firstRecovery, 4 * firstRecovery} {
		l.note(comparison{slower: true}, clock+lagAfter)
		clock += lagAfter + recovery
		l.note(comparison{}, clock-1)
		early := !l.lagging
		l.note(comparison{}, clock)
		if early || l.lagging {
			t.Errorf("the recovery did not take %v", recovery)
		}
	}
}
