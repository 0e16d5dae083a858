package groups

import (
	"testing"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/server/access"
)

var fromImporter = Commit{Generation: -1, ImportSources: map[string]string{"t": "a", "u": "a"}}

func (c *testCoordinator) setImport(name, state string) {
	c.w.want(c.topics.For(c.caller).AlterTopic(c.w.ctx, name, map[string]*string{importwire.Config: &state}, false), nil)
}

func TestImportedOffsetsNeedAnImportAndSurviveARebuild(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w := startWriter(x)
		w.create("t")
		w.create("u")
		x.Want(w.commit(fromImporter, "t", 1), topics.ErrImport)
		w.setImport("t", "copying a")
		w.setImport("u", "copying b")
		x.Want(w.commit(fromImporter, "u", 1), topics.ErrImport)

		w.broker.Directory().Set(sitetest.ACLs(sitetest.Allow(acl.Read, acl.Topic, "t"), sitetest.Allow(acl.Read, acl.Group, "g")))
		reader := &testCoordinator{w: w.w, Session: w.as(broker.Caller{Principal: sitetest.Alice})}
		x.Want(reader.commit(fromImporter, "t", 1), access.ErrForbidden)
		x.Must(reader.commit(outsider, "t", 1))
		x.Must(reader.commit(outsider, "t", 5)) // this one is not journaled
		x.Must(w.commit(fromImporter, "t", 5))
		w.Kill()
		x.Rebuild(false)
		w = startWriter(x)
		w.setImport("t", "finished a")
		x.Want(w.commit(fromImporter, "t", 2), topics.ErrImport)
		w.wantOffset("t", 5)
	})
}

func TestImportedOffsetsSpareSubscribedTopics(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w := startWriter(x)
		for _, name := range []string{"t", "u"} {
			w.create(name)
			w.setImport(name, "copying a")
		}
		member := newConsumer("m")
		member.Pattern = new("t")
		w.consume(member, 1)
		x.Want(w.commit(fromImporter, "t", 3), ErrGroupSubscribed)
		x.Must(w.commit(fromImporter, "u", 4))
		w.wantOffset("t", -1)
		w.wantOffset("u", 4)
	})
}
