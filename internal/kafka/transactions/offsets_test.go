package transactions

import (
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
)

const groupHeads = "kafka/groups/"

func TestOffsetsFollowTheOutcome(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		w.Want(joined(c.CommitOffsets(w.T.Context(), p, "g", offsetAt(0, 1))), txn.ErrState)
		equal(w, w.records(groupHeads), 0)
		w.Must(errors.Join(c.send(p, offsetAt(0, 1)), c.send(p, offsetAt(50, 2))))
		c.wantOffsets("[]", 2)
		w.Must(errors.Join(c.commit(p), c.send(p, offsetAt(0, 3))))
		c.wantOffsets("[1 2]", 1)
		w.Must(errors.Join(c.abort(p), c.AddOffsets(w.T.Context(), p, "g")))
		w.before(groupHeads, func() { w.Must(c.AddOffsets(w.T.Context(), c.init("a"), "g")) })
		w.Want(c.send(p, offsetAt(0, 4)), txn.ErrFenced)
		c.wantOffsets("[1 2]", 0)
	})
}

func TestLaterOffsetWins(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p, q := c.init("a"), c.init("b")
		for range 2 { // the second plain commit repeats the stored offset
			w.Must(c.send(p, offsetAt(0, 9)))
			c.commitPlain(0, 1)
			w.Must(c.commit(p))
			c.wantOffsets("[1]", 0)
		}
		w.Must(errors.Join(c.send(p, offsetAt(0, 3)), c.send(q, offsetAt(0, 2)), c.commit(q), c.commit(p)))
		c.wantOffsets("[2]", 0)
	})
}

func TestResetWinsOverPendingOffsets(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		w.Must(c.send(p, offsetAt(0, 9)))
		_, err := c.group().ResetOffsets(w.T.Context(), "g", groups.Reset{Topics: map[string][]int32{"t": {0}}})
		w.Must(errors.Join(err, c.commit(p)))
		c.wantOffsets("[0]", 0)
	})
}

func TestRacingCommitsLoseNothing(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p, q := c.init("a"), c.init("b")
		w.Must(c.send(p, offsetAt(0, 1)))
		w.before(txn.HeadKeys, func() { c.commitPlain(1, 1) })
		w.Must(c.commit(p))
		c.wantOffsets("[1 1]", 0)

		w.Must(c.send(p, offsetAt(0, 2)))
		w.before(groupHeads, func() { w.Must(c.commit(p)) })
		c.commitPlain(1, 2)
		c.wantOffsets("[2 2]", 0)

		w.Must(errors.Join(c.send(p, offsetAt(0, 3)), c.send(q, offsetAt(1, 3))))
		w.before(txn.HeadKeys, func() {
			time.Sleep(time.Millisecond)
			other := New(c.broker, c.topics, c.groups)
			w.Must(other.For(c.caller, other.Connect()).End(w.T.Context(), q, true))
		})
		w.Must(c.commit(p))
		c.wantOffsets("[3 3]", 0)
	})
}

func TestDeletedOffsetsStayDeleted(t *testing.T) {
	for name, remove := range map[string]func(*writer) error{
		"group": func(c *writer) error { return c.group().DeleteGroup(c.w.T.Context(), "g") },
		"offsets": func(c *writer) error {
			return joined(c.group().DeleteOffsets(c.w.T.Context(), "g", []topics.Partition{{Topic: "t"}}))
		},
		"topic": func(c *writer) error {
			defer c.createTopic("t", 100)
			return c.topics.For(c.caller).DeleteTopic(c.w.T.Context(), "t")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorldWith(t, false, func(w *world, c *writer) {
				p := c.init("a")
				w.Must(errors.Join(c.send(p, offsetAt(0, 0)), c.commit(p)))
				c.begin(p)
				w.Must(c.commit(p))
				equal(w, w.records(txn.DormantKeys), 1)
				w.Must(errors.Join(c.send(p, offsetAt(0, 1)), c.commit(p), c.send(p, offsetAt(0, 2))))
				n := c.begin(p)
				w.before(txn.HeadKeys, func() {
					w.Must(remove(c))
					equal(w, w.records(txn.OffsetKeys)+w.records(txn.DormantKeys), 0)
					c.wantOffsets("[]", 0)
					c.commitPlain(1, 0)
				})
				w.Must(c.commit(p))
				w.wantOutcome(n, txn.Committed)
				c.wantOffsets("[0]", 0)
			})
		})
	}
}

func TestGenerations(t *testing.T) {
	for name, join := range map[string]func(*writer) (string, int32){
		"classic": func(c *writer) (string, int32) {
			j := sitetest.Must(c.group().JoinGroup(c.w.T.Context(), "g", membership.Join{ProtocolType: membership.ConsumerType, Member: membership.Member{
				SessionTimeout: time.Minute, RebalanceTimeout: time.Minute, Protocols: []membership.Protocol{{Name: "range"}},
			}}))(c.w.T)
			return j.MemberID, j.Generation
		},
		"consumer": func(c *writer) (string, int32) {
			beat := membership.Beat{Identity: membership.Identity{MemberID: "m"}, RebalanceTimeout: new(time.Minute), Pattern: new("t"), Owned: membership.Partitions{}}
			return "m", sitetest.Must(c.group().Beat(c.w.T.Context(), "g", beat))(c.w.T).Epoch
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world, c *writer) {
				p := c.init("a")
				sendAs := func(member string, generation, partition int32) error {
					offsets := offsetAt(partition, int64(partition))
					offsets.MemberID, offsets.Generation = member, generation
					return c.send(p, offsets)
				}
				w.Want(sendAs("m", 1, 0), membership.ErrGeneration)
				member, generation := join(c)
				w.Want(sendAs(member, generation-1, 1), membership.ErrGeneration)
				w.Want(sendAs("other", generation, 2), membership.ErrUnknownMember)
				w.Must(errors.Join(sendAs(member, generation, 3), sendAs("", -1, 4), c.commit(p)))
				c.wantOffsets("[3 4]", 0)
			})
		})
	}
}
