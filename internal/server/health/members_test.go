package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/segment"
)

func TestWriterIsNoStandbyAfterItsQuickFailover(t *testing.T) {
	for age, want := range map[time.Duration]memberState{assign.QuickHeartbeat: memberStandby, assign.DownAfter: memberSilent} {
		st := Status{Members: membersOf(&assign.View{Members: []assign.Member{{ID: "a", Quick: true, Age: age}}})}
		if got, problems := st.Members[0].State, st.memberProblems(); got != want || len(problems) != 0 {
			t.Errorf("after %v: %s with problems %v, want %s and none", age, got, problems, want)
		}
	}
}

func TestSlowWriterIsReportedWithoutARestart(t *testing.T) {
	st := Status{Members: membersOf(&assign.View{Members: []assign.Member{{ID: "a", Address: "a", Lagging: true}, {ID: "b", Address: "b"}}})}
	problems := st.memberProblems()
	if !st.Members[0].Slow || st.Members[1].Slow || len(problems) != 1 {
		t.Fatalf("%+v with problems %v", st.Members, problems)
	}
	if p := problems[0]; !strings.Contains(p.What, "at a has no shards") || strings.Contains(strings.ToLower(p.Next), "restart") {
		t.Error(p)
	}
}

func TestForcedDeleteIsNoStaticWriter(t *testing.T) {
	now := time.Now()
	leased := func(shard segment.Shard, owner segment.UUID) assign.Shard {
		return assign.Shard{Row: catalog.ChainRow{Chain: segment.Chain{Epoch: 1, Shard: shard}, Owner: owner, Term: 1, LeaseEnd: now.Add(time.Second)}}
	}
	var st Status
	st.noteUnclaimedShards(&assign.View{Now: now, Shards: []assign.Shard{leased(0, segment.UUID{1}), leased(1, assign.AsTaker(segment.UUID{15: 1}))}})
	if !slices.Equal(st.staticShards, []segment.Shard{0}) {
		t.Errorf("the static shards are %v, want only 0", st.staticShards)
	}
	if problems := st.memberProblems(); len(problems) != 1 || !strings.Contains(problems[0].What, "A forced delete holds shard 1") {
		t.Errorf("got the problems %v, want the forced delete", problems)
	}
}
