package groups

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/localtier"
)

func TestAConsoleConsumerThatHasLeftHasNoLag(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w := startWriter(x)
		w.create("t")
		w.Write("topics/t/0", localtier.AckShared, 5, 10)
		for _, group := range []string{"application", "console-consumer-123"} {
			joined, err := w.JoinGroup(t.Context(), group, joinRequest())
			x.Must(err)
			_, err = w.SyncGroup(t.Context(), group, membership.Sync{
				Identity: membership.Identity{MemberID: joined.MemberID}, Generation: joined.Generation,
				Assignments: map[string][]byte{joined.MemberID: []byte(partitionOfT)},
			})
			x.Must(err)
		}
		if lags, _, err := w.GroupLags(t.Context(), LagQuery{}); err != nil || len(lags) != 2 {
			t.Fatalf("with members, the lags are %+v: %v", lags, err)
		}
		time.Sleep(time.Minute) // both time out without a commit
		lags, _, err := w.GroupLags(t.Context(), LagQuery{})
		if err != nil || len(lags) != 1 || lags[0].Group != "application" {
			t.Errorf("without members, the lags are %+v: %v", lags, err)
		}
	})
}
