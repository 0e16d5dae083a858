package kafka

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/service/group"
	"github.com/strandline/strandline/internal/service/groups"
	"github.com/strandline/strandline/internal/service/topics"
)

func (c *call) findCoordinator(ctx context.Context, req *kmsg.FindCoordinatorRequest) *kmsg.FindCoordinatorResponse {
	resp := &kmsg.FindCoordinatorResponse{NodeID: topics.NoLeader, Port: -1}
	if req.CoordinatorType != 0 {
		resp.ErrorCode, resp.ErrorMessage = c.refuseTransactions(), errorMessage(errTransactions)
		return resp
	}
	at, err := c.groups().FindCoordinator(ctx, req.CoordinatorKey)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = groupCode(err), errorMessage(err)
		return resp
	}
	resp.NodeID, resp.Host, resp.Port = at.ID, at.Host, at.Port
	return resp
}

func (c *call) joinGroup(ctx context.Context, req *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	j := group.Join{ProtocolType: req.ProtocolType, RequireID: req.Version >= 4, Member: group.Member{
		Identity: identity(req.MemberID, req.InstanceID), ClientID: c.clientID, Host: c.conn.host,
		SessionTimeout:   time.Duration(req.SessionTimeoutMillis) * time.Millisecond,
		RebalanceTimeout: time.Duration(req.RebalanceTimeoutMillis) * time.Millisecond,
	}}
	if req.Version == 0 || j.RebalanceTimeout <= 0 {
		j.RebalanceTimeout = j.SessionTimeout
	}
	for _, p := range req.Protocols {
		j.Protocols = append(j.Protocols, group.Protocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)})
	}
	joined, err := c.groups().JoinGroup(ctx, req.Group, j)
	resp := &kmsg.JoinGroupResponse{ErrorCode: groupCode(err), Generation: -1, MemberID: req.MemberID}
	if joined.MemberID != "" {
		resp.MemberID = joined.MemberID
	}
	if err != nil {
		if req.Version < 7 { // the field is not nullable yet
			resp.Protocol = new("")
		}
		return resp
	}
	resp.Generation, resp.ProtocolType, resp.Protocol, resp.LeaderID = joined.Generation, &joined.ProtocolType, &joined.Protocol, joined.Leader
	for _, m := range joined.Members {
		metadata, _ := m.Metadata(joined.Protocol)
		resp.Members = append(resp.Members, kmsg.JoinGroupResponseMember{MemberID: m.MemberID, InstanceID: instanceOf(&m), ProtocolMetadata: metadata})
	}
	return resp
}

func (c *call) syncGroup(ctx context.Context, req *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	s := group.Sync{
		Identity: identity(req.MemberID, req.InstanceID), Generation: req.Generation,
		ProtocolType: nullAsEmpty(req.ProtocolType), Protocol: nullAsEmpty(req.Protocol), Assignments: map[string][]byte{},
	}
	for _, a := range req.GroupAssignment {
		s.Assignments[a.MemberID] = bytes.Clone(a.MemberAssignment)
	}
	synced, err := c.groups().SyncGroup(ctx, req.Group, s)
	if err != nil {
		return &kmsg.SyncGroupResponse{ErrorCode: groupCode(err)}
	}
	return &kmsg.SyncGroupResponse{ProtocolType: &synced.ProtocolType, Protocol: &synced.Protocol, MemberAssignment: synced.Assignment}
}

func (c *call) heartbeat(ctx context.Context, req *kmsg.HeartbeatRequest) *kmsg.HeartbeatResponse {
	err := c.groups().Heartbeat(ctx, req.Group, identity(req.MemberID, req.InstanceID), req.Generation)
	return &kmsg.HeartbeatResponse{ErrorCode: groupCode(err)}
}

func (c *call) leaveGroup(ctx context.Context, req *kmsg.LeaveGroupRequest) *kmsg.LeaveGroupResponse {
	if req.Version < 3 {
		req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: req.MemberID}}
	}
	var members []group.Identity
	for _, m := range req.Members {
		members = append(members, identity(m.MemberID, m.InstanceID))
	}
	results, err := c.groups().LeaveGroup(ctx, req.Group, members)
	if err == nil && req.Version < 3 {
		err = results[0]
	}
	resp := &kmsg.LeaveGroupResponse{ErrorCode: groupCode(err)}
	for i := 0; err == nil && i < len(results); i++ {
		m := &req.Members[i]
		resp.Members = append(resp.Members, kmsg.LeaveGroupResponseMember{MemberID: m.MemberID, InstanceID: m.InstanceID, ErrorCode: groupCode(results[i])})
	}
	return resp
}

func (c *call) describeGroups(ctx context.Context, req *kmsg.DescribeGroupsRequest) *kmsg.DescribeGroupsResponse {
	resp := &kmsg.DescribeGroupsResponse{}
	for _, name := range distinct(req.Groups, itself) {
		s, err := c.groups().DescribeGroup(ctx, name)
		if err == nil {
			contents := 0
			for i := range s.Members {
				contents += s.Members[i].Size() + len(s.Members[i].Assignment)
			}
			err = c.charge(len(s.Members), contents)
		}
		out := kmsg.NewDescribeGroupsResponseGroup()
		if out.Group, out.ErrorCode = name, groupCode(err); err == nil {
			describeGroup(&out, &s)
		}
		out.AuthorizedOperations = c.authorized(req.IncludeAuthorizedOperations, groupOperations, err)
		resp.Groups = append(resp.Groups, out)
	}
	return resp
}

// describeGroup omits the protocol, subscriptions and assignments during a rebalance, as Kafka does.
func describeGroup(out *kmsg.DescribeGroupsResponseGroup, s *group.Snapshot) {
	out.State, out.ProtocolType = string(s.State), s.ProtocolType
	for _, m := range s.Members {
		member := kmsg.DescribeGroupsResponseGroupMember{MemberID: m.MemberID, InstanceID: instanceOf(&m), ClientID: m.ClientID, ClientHost: "/" + m.Host}
		if s.State == group.Stable {
			out.Protocol, member.MemberAssignment = s.Protocol, m.Assignment
			member.ProtocolMetadata, _ = m.Metadata(s.Protocol)
		}
		out.Members = append(out.Members, member)
	}
}

func (c *call) listGroups(ctx context.Context, req *kmsg.ListGroupsRequest) *kmsg.ListGroupsResponse {
	groups, err := c.groups().ListGroups(ctx)
	contents := 0
	for _, g := range groups {
		contents += len(g.Name) + len(g.ProtocolType)
	}
	if err = cmp.Or(err, c.charge(len(groups), contents)); err != nil {
		groups = nil
	}
	resp, wanted := &kmsg.ListGroupsResponse{ErrorCode: groupCode(err)}, map[group.State]bool{}
	for _, state := range []group.State{group.Empty, group.Preparing, group.Completing, group.Stable} {
		wanted[state] = len(req.StatesFilter) == 0 || slices.ContainsFunc(req.StatesFilter, func(s string) bool { return strings.EqualFold(s, string(state)) })
	}
	for _, g := range groups {
		if wanted[g.State] {
			resp.Groups = append(resp.Groups, kmsg.ListGroupsResponseGroup{Group: g.Name, ProtocolType: g.ProtocolType, GroupState: string(g.State)})
		}
	}
	return resp
}

func (c *call) deleteGroups(ctx context.Context, req *kmsg.DeleteGroupsRequest) *kmsg.DeleteGroupsResponse {
	resp := &kmsg.DeleteGroupsResponse{}
	for _, name := range distinct(req.Groups, itself) {
		resp.Groups = append(resp.Groups, kmsg.DeleteGroupsResponseGroup{Group: name, ErrorCode: groupCode(c.groups().DeleteGroup(ctx, name))})
	}
	return resp
}

func nullAsEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func identity(memberID string, instanceID *string) group.Identity {
	return group.Identity{MemberID: memberID, InstanceID: nullAsEmpty(instanceID)}
}

func instanceOf(m *group.Member) *string {
	if m.InstanceID == "" {
		return nil
	}
	return &m.InstanceID
}

func (c *call) groups() *groups.Session { return c.conn.server.stack.Groups.For(c.session) }
