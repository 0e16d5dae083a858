package kafka

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func wantGroupCode(t *testing.T, what string, got, want int16) {
	t.Helper()
	if got != want {
		t.Fatalf("%s returned code %d, want %d", what, got, want)
	}
}

// TestGroupRequests takes a member through its life, in the oldest and the newest versions.
// TestConsumerGroupRequests has the later versions of the requests for offsets.
func TestGroupRequests(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{})
	for _, name := range []string{"oldest", "newest"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			newest, c := name == "newest", s.dial(t)
			v := func(key kmsg.Key) int16 {
				for _, a := range table() {
					if a.key == key && newest {
						return a.maxVersion
					} else if a.key == key {
						return a.minVersion
					}
				}
				return -1
			}
			c.createTopic(name)
			found := roundTrip[*kmsg.FindCoordinatorResponse](c, &kmsg.FindCoordinatorRequest{Version: v(kmsg.FindCoordinator), CoordinatorKey: name, CoordinatorKeys: []string{name}})
			if newest {
				found.ErrorCode, found.NodeID = found.Coordinators[0].ErrorCode, found.Coordinators[0].NodeID
			}
			if found.ErrorCode != codeNone || found.NodeID != c.metadata(9, false, name).Brokers[0].NodeID {
				t.Fatalf("%+v", found)
			}

			subscription := (&kmsg.ConsumerMemberMetadata{Topics: []string{name}}).AppendTo(nil)
			join := &kmsg.JoinGroupRequest{
				Version: v(kmsg.JoinGroup), Group: name, SessionTimeoutMillis: 600_000, RebalanceTimeoutMillis: 600_000, ProtocolType: "consumer",
				Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription}},
			}
			joined := roundTrip[*kmsg.JoinGroupResponse](c, join)
			if newest {
				wantGroupCode(t, "the first join", joined.ErrorCode, codeMemberIDRequired)
				join.MemberID = joined.MemberID
				joined = roundTrip[*kmsg.JoinGroupResponse](c, join)
			}
			id := joined.MemberID
			if joined.ErrorCode != codeNone || !strings.HasPrefix(id, "test-") || joined.LeaderID != id || string(joined.Members[0].ProtocolMetadata) != string(subscription) {
				t.Fatalf("%+v", joined)
			}

			commit := func(generation, partition int32) int16 {
				return roundTrip[*kmsg.OffsetCommitResponse](c, &kmsg.OffsetCommitRequest{
					Version: min(v(kmsg.OffsetCommit), 9), Group: name, MemberID: id, Generation: generation,
					Topics: []kmsg.OffsetCommitRequestTopic{{Topic: name, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: 7, Metadata: new("\xff")}}}},
				}).Topics[0].Partitions[0].ErrorCode
			}
			fetch := func(group string) []kmsg.OffsetFetchResponseTopicPartition {
				return roundTrip[*kmsg.OffsetFetchResponse](c, &kmsg.OffsetFetchRequest{
					Version: min(v(kmsg.OffsetFetch), 7), Group: group, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: name, Partitions: []int32{0, 1}}},
				}).Topics[0].Partitions
			}
			wantGroupCode(t, "a commit before the assignment", commit(1, 0), codeRebalanceInProgress)
			synced := roundTrip[*kmsg.SyncGroupResponse](c, &kmsg.SyncGroupRequest{
				Version: v(kmsg.SyncGroup), ProtocolType: new("consumer"), Protocol: new("range"), Group: name, MemberID: id, Generation: 1,
				GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: id, MemberAssignment: []byte("a")}},
			})
			if synced.ErrorCode != codeNone || string(synced.MemberAssignment) != "a" {
				t.Fatalf("%+v", synced)
			}
			beat := &kmsg.HeartbeatRequest{Version: v(kmsg.Heartbeat), Group: name, MemberID: id, Generation: 1}
			wantGroupCode(t, "a heartbeat", roundTrip[*kmsg.HeartbeatResponse](c, beat).ErrorCode, codeNone)
			wantGroupCode(t, "a commit in another generation", commit(2, 0), codeIllegalGeneration)
			wantGroupCode(t, "a commit in a missing partition", commit(1, 1), codeUnknownTopicOrPartition)
			eventually(t, "the first commit", func() bool { return commit(1, 0) != codeCoordinatorLoadInProgress })
			wantGroupCode(t, "a commit", commit(1, 0), codeNone)
			if p := fetch(name); p[0].Offset != 7 || *p[0].Metadata != "\xff" || p[1].Offset != -1 || p[1].ErrorCode != codeNone {
				t.Errorf("%+v", p)
			}
			wantGroupCode(t, "a fetch without a group", fetch("")[0].ErrorCode, codeNone)
			wantGroupCode(t, "a fetch with a long name", fetch(strings.Repeat("g", 600))[0].ErrorCode, codeInvalidGroupID)
			if all := roundTrip[*kmsg.OffsetFetchResponse](c, &kmsg.OffsetFetchRequest{Version: 7, Group: name}); len(all.Topics) != 1 || all.Topics[0].Partitions[0].Offset != 7 {
				t.Errorf("%+v", all)
			}
			described := roundTrip[*kmsg.DescribeGroupsResponse](c, &kmsg.DescribeGroupsRequest{Version: v(kmsg.DescribeGroups), Groups: []string{name, "missing"}}).Groups
			if g := described[0]; g.State != "Stable" || g.Protocol != "range" || g.Members[0].ClientHost != "/127.0.0.1" || described[1].State != "Dead" {
				t.Errorf("%+v", described)
			}
			listed := roundTrip[*kmsg.ListGroupsResponse](c, &kmsg.ListGroupsRequest{Version: v(kmsg.ListGroups), StatesFilter: []string{"STABLE"}})
			if !slices.ContainsFunc(listed.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == name && g.ProtocolType == "consumer" }) {
				t.Errorf("%+v", listed)
			}

			deleteGroup := func() int16 {
				return roundTrip[*kmsg.DeleteGroupsResponse](c, &kmsg.DeleteGroupsRequest{Version: v(kmsg.DeleteGroups), Groups: []string{name}}).Groups[0].ErrorCode
			}
			wantGroupCode(t, "deleting the group", deleteGroup(), codeNonEmptyGroup)
			wantGroupCode(t, "deleting an offset", roundTrip[*kmsg.OffsetDeleteResponse](c, &kmsg.OffsetDeleteRequest{
				Group: name, Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: name, Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)}},
			}).Topics[0].Partitions[0].ErrorCode, codeGroupSubscribedToTopic)

			wantGroupCode(t, "deleting the topic", roundTrip[*kmsg.DeleteTopicsResponse](c, &kmsg.DeleteTopicsRequest{TopicNames: []string{name}, TimeoutMillis: 60_000}).Topics[0].ErrorCode, codeNone)
			if c.createTopic(name); fetch(name)[0].Offset != -1 {
				t.Error("the new topic has the offset of the deleted one")
			}

			leave := &kmsg.LeaveGroupRequest{Version: v(kmsg.LeaveGroup), Group: name, MemberID: id, Members: []kmsg.LeaveGroupRequestMember{{MemberID: id}}}
			wantGroupCode(t, "leaving", roundTrip[*kmsg.LeaveGroupResponse](c, leave).ErrorCode, codeNone)
			left := roundTrip[*kmsg.LeaveGroupResponse](c, leave)
			if newest {
				left.ErrorCode = left.Members[0].ErrorCode
			}
			wantGroupCode(t, "leaving again", left.ErrorCode, codeUnknownMemberID)
			wantGroupCode(t, "deleting the empty group", deleteGroup(), codeNone)
			wantGroupCode(t, "deleting it again", deleteGroup(), codeGroupIDNotFound)
		})
	}
}
