package groups

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/localtier"
)

const partitionOfT = "\x00\x00\x00\x00\x00\x01\x00\x01t\x00\x00\x00\x01\x00\x00\x00\x00"

func TestRecreatedTopicEvictsItsConsumers(t *testing.T) {
	for name, next := range map[string]func(*sitetest.Site, *realWriter, Commit) error{
		"commit": func(_ *sitetest.Site, w *realWriter, member Commit) error { return w.commit(member, "t", 5) },
		"heartbeat": func(_ *sitetest.Site, w *realWriter, member Commit) error {
			time.Sleep(2 * time.Second)
			return w.beat(member)
		},
		"handover": func(x *sitetest.Site, w *realWriter, member Commit) error {
			w.Stop()
			*w = startWriter(x)
			return w.commit(member, "t", 5)
		},
		"rebalance": func(x *sitetest.Site, w *realWriter, member Commit) error {
			again := joinRequest()
			again.Identity = member.Identity
			joined := sitetest.Must(w.JoinGroup(x.T.Context(), "g", again))(x.T)
			return sitetest.ErrOf(w.SyncGroup(x.T.Context(), "g", membership.Sync{Identity: member.Identity, Generation: joined.Generation}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				w := startWriter(x)
				w.create("t")
				member := w.join([]byte(partitionOfT))
				w.recreate(x)
				x.Want(next(x, &w, member), membership.ErrUnknownMember)
				w.wantOffset("t", -1)
				member = w.join([]byte(partitionOfT))
				x.Want(w.commit(member, "t", 9), membership.ErrGeneration)
				x.Must(w.commit(member, "t", 8))
			})
		})
	}
}

// recreate replaces the topic "t" with one of 8 records.
func (w *realWriter) recreate(x *sitetest.Site) {
	x.Must(w.topics.For(w.caller).DeleteTopic(x.T.Context(), "t"))
	w.create("t")
	w.Write("topics/t/0", localtier.AckShared, 8, 10)
}

func TestRecreatedTopicWithoutMembers(t *testing.T) {
	sitetest.Run(t, 1, func(_ *testing.T, x *sitetest.Site) {
		w := startWriter(x)
		w.create("t")
		x.Must(w.commit(outsider, "t", 50))
		w.recreate(x)
		w.Stop()
		w = startWriter(x)
		x.Want(w.commit(outsider, "t", 100), membership.ErrGeneration)
		w.recreate(x)
		x.Must(w.commit(w.join([]byte(partitionOfT)), "t", 5)) // a new member is not evicted
	})
}

func TestConnectionCannotContinueInARecreatedTopic(t *testing.T) {
	sitetest.Run(t, 1, func(_ *testing.T, x *sitetest.Site) {
		w := startWriter(x)
		w.Session = new(Client).Session(w.Session)
		w.create("t")
		for _, startAgain := range []func(){func() { w.wantOffset("t", -1) }, func() { x.Must(w.commit(outsider, "t", 1)) }} {
			x.Must(w.commit(outsider, "t", 5))
			w.recreate(x)
			x.Want(w.commit(outsider, "t", 6), membership.ErrGeneration)
			startAgain()
			x.Must(w.commit(outsider, "t", 6))
		}
	})
}
