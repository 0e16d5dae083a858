package health

import (
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/assign"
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
