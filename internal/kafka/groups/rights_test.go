package groups

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/server/access"
)

func TestPrincipalNeedsACLsForGroups(t *testing.T) {
	t.Parallel()
	b := broker.Parts{}.New(broker.RoleWriter, broker.Options{})
	b.Directory().Set(sitetest.ACLs())
	for name, op := range groupOperations(t.Context(), "g") {
		if err := op.call(coordinatorOf(b).as(broker.Caller{Principal: sitetest.Alice})); !errors.Is(err, access.ErrForbidden) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestPatternsFollowACLs(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
		show := func(name string) {
			c.broker.Directory().Set(sitetest.ACLs(sitetest.Allow(acl.Read, acl.Group, "g"), sitetest.Allow(acl.Describe, acl.Topic, name)))
			c.Session = c.as(broker.Caller{Principal: sitetest.Alice})
		}
		a := newConsumer("a")
		show("t")
		c.consume(a, 300)
		show("*")
		c.consume(a, 600)
		show("none")
		c.consume(a, 0)
		c.consume(a, 0)

		// Another member's request matches the pattern again, with the stored principal.
		c = w.takeOver()
		c.consume(newConsumer("token"), 600)
		show("t")
		c.consume(a, 0) // the other member still holds its target
		group, err := c.DescribeGroup(w.ctx, "g")
		w.want(err, nil)
		if m := group.Members[0]; len(m.Matched) != 1 || len(m.Target) == 0 {
			t.Errorf("the principal matches %v, and is to get %d partitions", m.Matched, len(m.Target))
		}
	})
}
