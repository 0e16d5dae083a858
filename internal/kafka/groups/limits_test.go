package groups

import (
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
)

func TestThrowawayGroupsDoNotLockOutOthers(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
		for i := range newGroupBurst + reserveBurst {
			w.want(c.admitGroup(fmt.Sprintf("probe-%x0", i)), nil)
		}
		w.want(sitetest.ErrOf(c.JoinGroup(w.ctx, "probe-fe1", joinRequest())), ErrTooManyGroups)
		w.want(sitetest.ErrOf(c.JoinGroup(w.ctx, "billing-v2", joinRequest())), nil)
	})
}

func TestLargeClassicGroupCommitsAfterATakeover(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
		member := c.join(make([]byte, catalog.MaxStateValue))
		w.want(w.takeOver().commit(member, "t", 6), nil)
	})
}

func TestOffsetsAreKeptAsLongAsRequested(t *testing.T) {
	const month = 30 * 24 * time.Hour
	for name, test := range map[string]struct{ writer, commit, want time.Duration }{
		"by default":     {DefaultRetention, 0, DefaultRetention},
		"by the writer":  {month, 0, month},
		"by a commit":    {DefaultRetention, month, month},
		"by the longest": {month, time.Hour, month},
	} {
		t.Run(name, func(t *testing.T) {
			inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
				c.SetRetention(test.writer)
				commit := outsider
				w.want(c.commit(commit, "t", 5), nil)
				commit.Retention = test.commit
				w.want(c.commit(commit, "t", 5), nil)
				sweepAfter := func(empty time.Duration) {
					g, err := c.openGroup(w.ctx, "g", false)
					w.want(err, nil)
					g.head, err = c.readHead(w.ctx, "g")
					w.want(err, nil)
					g.head.EmptySince = time.Now().Add(-empty)
					w.want(c.writeGroup(w.ctx, g), nil)
					w.want(c.sweepGroups(w.ctx), nil)
				}
				sweepAfter(test.want + commitRefresh - time.Second) // a repeated commit may be that much later
				c.wantOffset("t", 5)
				sweepAfter(test.want + commitRefresh)
				c.wantOffset("t", -1)
			})
		})
	}
}
