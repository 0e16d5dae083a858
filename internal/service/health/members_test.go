package health

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/state/assign"
)

func TestWriterIsNoStandbyAfterItsQuickFailover(t *testing.T) {
	for age, want := range map[time.Duration]memberState{assign.QuickHeartbeat: memberStandby, assign.DownAfter: memberSilent} {
		st := Status{Members: membersOf(&assign.View{Members: []assign.Member{{ID: "a", Quick: true, Age: age}}})}
		if got, problems := st.Members[0].State, st.memberProblems(); got != want || len(problems) != 0 {
			t.Errorf("after %v: %s with problems %v, want %s and none", age, got, problems, want)
		}
	}
}
