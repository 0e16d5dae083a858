package kafka

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

func (c *call) consumerGroupHeartbeat(ctx context.Context, req *kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatResponse {
	c.conn.offsets.heard()
	var reply membership.BeatReply
	err := checkBeatNames(req)
	if err == nil {
		reply, err = c.groups().Beat(ctx, req.Group, c.beatOf(req))
	} else {
		err = cmp.Or(c.session.RequireACL(acl.Read, acl.Resource{Type: acl.Group, Name: req.Group}), err)
	}
	if err != nil {
		return &kmsg.ConsumerGroupHeartbeatResponse{ErrorCode: groupCode(err), ErrorMessage: c.errorMessage(err)}
	}
	resp := &kmsg.ConsumerGroupHeartbeatResponse{MemberID: &reply.MemberID, MemberEpoch: reply.Epoch}
	if req.MemberEpoch >= 0 {
		resp.HeartbeatIntervalMillis = int32(reply.Interval() / time.Millisecond)
	}
	if reply.Assigned != nil {
		resp.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
		for _, t := range reply.Assigned.ByTopic() {
			resp.Assignment.Topics = append(resp.Assignment.Topics, kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: t.Topic, Partitions: t.Indexes})
		}
	}
	return resp
}

func checkBeatNames(req *kmsg.ConsumerGroupHeartbeatRequest) error {
	blank := func(s *string) bool { return s != nil && strings.TrimSpace(*s) == "" }
	needsID := req.Version >= 1 || req.MemberEpoch > 0 || req.MemberEpoch == membership.LeaveEpoch
	if blank(&req.Group) || blank(req.InstanceID) || blank(req.RackID) || needsID && blank(&req.MemberID) {
		return fmt.Errorf("%w: the group, member ID, instance ID and rack must not be empty", membership.ErrBeat)
	}
	if blank(req.ServerAssignor) {
		return membership.ErrAssignor
	}
	return nil
}

func (c *call) beatOf(req *kmsg.ConsumerGroupHeartbeatRequest) membership.Beat {
	b := membership.Beat{
		Identity: identity(req.MemberID, req.InstanceID), ClientID: c.clientID, Host: c.conn.host, Epoch: req.MemberEpoch,
		Topics: req.SubscribedTopicNames, Pattern: req.SubscribedTopicRegex, Rack: nullAsEmpty(req.RackID), Assignor: nullAsEmpty(req.ServerAssignor),
	}
	if req.RebalanceTimeoutMillis != -1 {
		b.RebalanceTimeout = new(time.Duration(req.RebalanceTimeoutMillis) * time.Millisecond)
	}
	if req.Topics != nil {
		b.Owned = membership.Partitions{}
	}
	for _, t := range req.Topics {
		for _, index := range t.Partitions {
			b.Owned[membership.Partition{Topic: t.TopicID, Index: index}] = 0
		}
	}
	return b
}

func (c *call) consumerGroupDescribe(ctx context.Context, req *kmsg.ConsumerGroupDescribeRequest) *kmsg.ConsumerGroupDescribeResponse {
	resp := &kmsg.ConsumerGroupDescribeResponse{}
	for _, name := range distinct(req.Groups, itself) {
		s, err := c.groups().DescribeAssignments(ctx, name)
		switch {
		case name == "" && !broker.IsDenied(err):
			err = groups.ErrGroupName
		case err == nil && s.Plan == nil:
			err = notOfType(name, &s, "consumer")
		}
		err = cmp.Or(err, c.chargeMembers(&s))
		out := kmsg.ConsumerGroupDescribeResponseGroup{Group: name, ErrorCode: groupCode(err), ErrorMessage: c.errorMessage(err)}
		if out.AuthorizedOperations = c.authorizedInGroup(req.IncludeAuthorizedOperations, name, err); err == nil {
			out.State, out.Epoch, out.AssignmentEpoch, out.AssignorName = string(s.State), s.Generation, s.Plan.Epoch, s.Assignor()
			for i := range s.Members {
				out.Members = append(out.Members, c.describeConsumer(&s.Members[i]))
			}
		}
		resp.Groups = append(resp.Groups, out)
	}
	return resp
}

func (c *call) describeConsumer(m *membership.Member) kmsg.ConsumerGroupDescribeResponseGroupMember {
	out := kmsg.ConsumerGroupDescribeResponseGroupMember{
		MemberID: m.MemberID, InstanceID: instanceOf(m), MemberEpoch: m.Epoch, ClientID: m.ClientID, ClientHost: "/" + m.Host,
		SubscribedTopics: m.Topics, SubscribedTopicRegex: &m.Pattern,
		Assignment: c.describePartitions(m.Held()), TargetAssignment: c.describePartitions(m.Target),
	}
	if m.Rack != "" {
		out.RackID = &m.Rack
	}
	if !m.Classic() {
		out.MemberType = 1
	}
	return out
}

// describePartitions omits deleted topics.
func (c *call) describePartitions(partitions membership.Partitions) (out kmsg.Assignment) {
	for _, t := range partitions.ByTopic() {
		if name, err := c.conn.server.stack.Topics.LastDirectory().Name([16]byte(t.Topic)); err == nil {
			out.TopicPartitions = append(out.TopicPartitions, kmsg.AssignmentTopicPartition{TopicID: t.Topic, Topic: name, Partitions: t.Indexes})
		}
	}
	return out
}
