package groups

import (
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
)

func TestTimeLimitOfAGroupsWrite(t *testing.T) {
	sitetest.CheckLimit(t, 1, limittest.Limit{Usual: 15 * time.Second, Trips: 16}, func(x *sitetest.Site, c *limittest.Case) bool {
		w := startWriter(x)
		w.create("t")
		w.join([]byte(partitionOfT))
		g, _, err := w.openAsMember(x.T.Context(), "g", false)
		x.Must(err)
		defer sitetest.Must(g.takeTurn(x.T.Context()))(x.T)()
		c.Stall()
		return w.writeGroup(x.T.Context(), g) == nil
	})
}

func TestTimeLimitOfAHeartbeatsCheckOfTopics(t *testing.T) {
	sitetest.CheckLimit(t, 1, limittest.Limit{Usual: time.Second, Trips: 4}, func(x *sitetest.Site, c *limittest.Case) bool {
		w := startWriter(x)
		w.create("t")
		member := w.join([]byte(partitionOfT))
		w.recreate(x)
		time.Sleep(2 * time.Second)
		c.Stall()
		return errors.Is(w.beat(member), membership.ErrUnknownMember)
	})
}

func TestTimeLimitOfSavingOffsetsAtShutdown(t *testing.T) {
	sitetest.CheckLimit(t, 1, limittest.Limit{Usual: 3 * time.Second}, func(x *sitetest.Site, c *limittest.Case) bool {
		w := startWriter(x)
		w.create("t")
		member := w.join([]byte(partitionOfT))
		x.Must(w.commit(member, "t", 1))
		x.Must(w.commit(member, "t", 2))
		before := x.Puts.Load()
		c.Stall()
		w.SaveOffsets(x.T.Context())
		return x.Puts.Load() > before
	})
}
