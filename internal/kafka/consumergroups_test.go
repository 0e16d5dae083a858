package kafka

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
)

func TestConsumerGroupRequests(t *testing.T) {
	t.Parallel()
	c := startServer(t, testOptions{}).dial(t)
	c.createTopic("t")
	join := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: "g", MemberID: "m", RebalanceTimeoutMillis: 600_000, SubscribedTopicNames: []string{"t"}}
	wantGroupCode(t, "a join without partitions", roundTrip[*kmsg.ConsumerGroupHeartbeatResponse](c, join).ErrorCode, codeInvalidRequest)
	join.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	joined := roundTrip[*kmsg.ConsumerGroupHeartbeatResponse](c, join)
	wantGroupCode(t, "a join", joined.ErrorCode, codeNone)
	id := joined.Assignment.Topics[0].TopicID
	commit := func(version int16, epoch int32, id [16]byte) (code int16) {
		eventually(t, "a commit", func() bool {
			code = roundTrip[*kmsg.OffsetCommitResponse](c, &kmsg.OffsetCommitRequest{
				Version: version, Group: "g", MemberID: "m", Generation: epoch,
				Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t", TopicID: id, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 7}}}},
			}).Topics[0].Partitions[0].ErrorCode
			return code != codeCoordinatorLoadInProgress
		})
		return code
	}
	wantGroupCode(t, "a commit in version 8", commit(8, 2, id), codeUnsupportedVersion)
	wantGroupCode(t, "a commit in an old epoch", commit(9, 1, id), codeStaleMemberEpoch)
	wantGroupCode(t, "a commit in another topic", commit(10, 2, [16]byte{1}), codeUnknownTopicID)
	wantGroupCode(t, "a commit", commit(10, 2, id), codeNone)
	fetched := roundTrip[*kmsg.OffsetFetchResponse](c, &kmsg.OffsetFetchRequest{Version: 10, Groups: []kmsg.OffsetFetchRequestGroup{
		{Group: "g", MemberEpoch: -1},
		{Group: "g", MemberID: new("m"), MemberEpoch: 2, Topics: []kmsg.OffsetFetchRequestGroupTopic{{TopicID: id, Partitions: []int32{0}}}},
		{Group: "g", MemberID: new("m"), MemberEpoch: 1},
	}}).Groups
	if fetched[0].Topics[0].TopicID != id || fetched[1].Topics[0].Partitions[0].Offset != 7 || fetched[2].ErrorCode != codeStaleMemberEpoch {
		t.Errorf("%+v", fetched)
	}
	described := roundTrip[*kmsg.ConsumerGroupDescribeResponse](c, &kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{"g", "missing"}}).Groups
	if g := described[0]; g.State != "Stable" || g.Members[0].Assignment.TopicPartitions[0].Topic != "t" || described[1].ErrorCode != codeGroupIDNotFound {
		t.Errorf("%+v", described)
	}
	for kind, want := range map[string]int{"Consumer": 1, "classic": 0} {
		if listed := roundTrip[*kmsg.ListGroupsResponse](c, &kmsg.ListGroupsRequest{Version: 5, TypesFilter: []string{kind}}); len(listed.Groups) != want {
			t.Errorf("%s: %+v", kind, listed)
		}
	}
	for _, version := range []int16{0, 5} {
		wantGroupCode(t, "the largest assignment", roundTrip[*kmsg.SyncGroupResponse](c, &kmsg.SyncGroupRequest{
			Version: version, Group: "missing", ProtocolType: new("consumer"), Protocol: new("range"),
			GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberAssignment: make([]byte, membership.MaxBytes)}},
		}).ErrorCode, codeUnknownMemberID)
	}
}

func TestQueuedCommitsDelayAHeartbeatOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, each := range []time.Duration{700 * time.Millisecond, 8 * time.Second} {
			var q offsetQueue
			var order []int
			q.heard()
			began := time.Now()
			for i := range 50 {
				q.run(latency.Delays{}, func() { time.Sleep(each); order = append(order, i) })
			}
			if waited := time.Since(began); waited != offsetPatience {
				t.Errorf("commits of %v delayed the heartbeat by %v", each, waited)
			}
			if q.heard(); !q.run(latency.Delays{}, func() { order = append(order, 50) }) || len(order) < 2 || !slices.IsSorted(order) {
				t.Errorf("the commits ended in the order %v", order)
			}
		}
	})
}

func TestSlowCatalogGivesACommitHalfTheSession(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for takes, want := range map[time.Duration]bool{14 * time.Second: true, 16 * time.Second: false} {
			q := offsetQueue{session: 30 * time.Second}
			if got := q.run(latency.Delays{Catalog: time.Second}, func() { time.Sleep(takes) }); got != want {
				t.Errorf("a commit of %v ended in time: %t", takes, got)
			}
			q.wait()
		}
	})
}

func FuzzFewAssignments(f *testing.F) {
	for version := range uint8(6) {
		for _, n := range []int{1, membership.MaxMembers + 1} {
			f.Add(version, (&kmsg.SyncGroupRequest{Version: int16(version), GroupAssignment: make([]kmsg.SyncGroupRequestGroupAssignment, n)}).AppendTo(nil))
		}
	}
	f.Fuzz(func(t *testing.T, version uint8, body []byte) {
		if req := (&kmsg.SyncGroupRequest{Version: int16(version % 6)}); fewAssignments(reader{rest: body}, req.Version) {
			if elements, _ := decode(req, body); elements > membership.MaxMembers {
				t.Errorf("%d elements passed", elements)
			}
		}
	})
}
