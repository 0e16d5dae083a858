package kafka

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/kafka/transactions"
)

func (c *call) findCoordinator(ctx context.Context, req *kmsg.FindCoordinatorRequest) *kmsg.FindCoordinatorResponse {
	if req.Version < 4 {
		c.conn.lookups.pace(ctx, req.CoordinatorKey)
		at := c.coordinatorOf(ctx, req.CoordinatorType, req.CoordinatorKey)
		return &kmsg.FindCoordinatorResponse{ErrorCode: at.ErrorCode, ErrorMessage: at.ErrorMessage, NodeID: at.NodeID, Host: at.Host, Port: at.Port}
	}
	if len(req.CoordinatorKeys) == 1 {
		c.conn.lookups.pace(ctx, req.CoordinatorKeys[0])
	}
	resp := &kmsg.FindCoordinatorResponse{}
	for _, key := range req.CoordinatorKeys {
		resp.Coordinators = append(resp.Coordinators, c.coordinatorOf(ctx, req.CoordinatorType, key))
	}
	return resp
}

func (c *call) coordinatorOf(ctx context.Context, keyType int8, key string) kmsg.FindCoordinatorResponseCoordinator {
	const groupKey, transactionKey = 0, 1
	out := kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: topics.NoLeader, Port: -1}
	switch keyType {
	case groupKey:
		at, err := c.groups().FindCoordinator(ctx, key)
		if err == nil {
			at, err = c.conn.coordinatorAt(c.session.ChainOf(key).Shard, at)
		}
		if out.ErrorCode, out.ErrorMessage = groupCode(err), c.errorMessage(err); err == nil {
			out.NodeID, out.Host, out.Port = at.ID, at.Host, at.Port
		}
	case transactionKey:
		at, err := c.transactions().FindCoordinator(ctx, key)
		if err == nil {
			at, err = c.conn.coordinatorAt(transactions.ShardOf(key, c.session.Shards()), at)
		}
		if out.ErrorCode, out.ErrorMessage = transactionCode(err), c.errorMessage(err); err == nil {
			out.NodeID, out.Host, out.Port = at.ID, at.Host, at.Port
		}
	default:
		out.ErrorCode, out.ErrorMessage = codeInvalidRequest, new("only consumer groups and transactions have a coordinator; share groups are not supported")
	}
	return out
}

func (c *call) joinGroup(ctx context.Context, req *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	j := membership.Join{ProtocolType: req.ProtocolType, RequireID: req.Version >= 4, CanSkip: req.Version >= 9, Member: membership.Member{
		Identity: identity(req.MemberID, req.InstanceID), ClientID: c.clientID, Host: c.conn.host,
		SessionTimeout:   time.Duration(req.SessionTimeoutMillis) * time.Millisecond,
		RebalanceTimeout: time.Duration(req.RebalanceTimeoutMillis) * time.Millisecond,
	}}
	if req.Version == 0 || j.RebalanceTimeout <= 0 {
		j.RebalanceTimeout = j.SessionTimeout
	}
	for _, p := range req.Protocols {
		j.Protocols = append(j.Protocols, membership.Protocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)})
	}
	joined, err := c.groups().JoinGroup(ctx, req.Group, j)
	resp := &kmsg.JoinGroupResponse{ErrorCode: groupCode(err), Generation: -1, MemberID: req.MemberID}
	if joined.MemberID != "" || broker.IsDenied(err) {
		resp.MemberID = joined.MemberID
	}
	if err != nil {
		if req.Version < 7 { // the field is not nullable yet
			resp.Protocol = new("")
		}
		return resp
	}
	resp.Generation, resp.ProtocolType, resp.Protocol, resp.LeaderID = joined.Generation, &joined.ProtocolType, &joined.Protocol, joined.Leader
	resp.SkipAssignment, c.conn.offsets.session = joined.SkipAssignment, j.SessionTimeout
	for _, m := range joined.Members {
		metadata, _ := m.Metadata(joined.Protocol)
		resp.Members = append(resp.Members, kmsg.JoinGroupResponseMember{MemberID: m.MemberID, InstanceID: instanceOf(&m), ProtocolMetadata: metadata})
	}
	return resp
}

// maxSyncBytes has space for the most assignments that a group takes, with their members' IDs.
const maxSyncBytes = membership.MaxBytes + 1<<20

// fewAssignments reports whether a SyncGroup request decodes into little more than its own size.
// Only then may it exceed the limit of other requests; see decodeFactor.
func fewAssignments(r reader, version int16) bool {
	flexible := version >= 4
	length := func(size int) int64 {
		switch {
		case flexible:
			return int64(r.uvarint()) - 1
		case size == 2:
			return int64(r.int16())
		}
		return int64(r.int32())
	}
	untagged := func() bool { return !flexible || r.uvarint() == 0 }
	r.take(length(2))                           // the group
	r.int32()                                   // the generation
	for _, since := range []int16{0, 3, 5, 5} { // the member, instance, protocol type and protocol
		if version >= since {
			r.nullable(length(2))
		}
	}
	n := length(4)
	ok := 0 <= n && n <= membership.MaxMembers
	for ; ok && n > 0; n-- {
		r.take(length(2))
		r.nullable(length(4))
		ok = untagged()
	}
	return ok && untagged() && !r.failed
}

func (c *call) syncGroup(ctx context.Context, req *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	if c.conn.offsets.heard(); req.Version >= 5 && (req.ProtocolType == nil || req.Protocol == nil) {
		return &kmsg.SyncGroupResponse{ErrorCode: codeInconsistentGroupProtocol}
	}
	s := membership.Sync{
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
	c.conn.offsets.heard()
	err := c.groups().Heartbeat(ctx, req.Group, identity(req.MemberID, req.InstanceID), req.Generation)
	return &kmsg.HeartbeatResponse{ErrorCode: groupCode(err)}
}

func (c *call) leaveGroup(ctx context.Context, req *kmsg.LeaveGroupRequest) *kmsg.LeaveGroupResponse {
	if req.Version < 3 {
		req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: req.MemberID}}
	}
	var members []membership.Identity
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
		out := kmsg.DescribeGroupsResponseGroup{Group: name}
		s, err := c.groups().DescribeGroup(ctx, name)
		if err == nil && (s.State == membership.Dead || s.Plan != nil) {
			if out.State = string(membership.Dead); req.Version >= 6 {
				err = notOfType(name, &s, "classic")
			}
		} else if err = cmp.Or(err, c.chargeMembers(&s)); err == nil {
			describeGroup(&out, &s)
		}
		out.ErrorCode, out.ErrorMessage = groupCode(err), c.errorMessage(err)
		out.AuthorizedOperations = c.authorizedInGroup(req.IncludeAuthorizedOperations, name, err)
		resp.Groups = append(resp.Groups, out)
	}
	return resp
}

func notOfType(name string, s *membership.Snapshot, wanted string) error {
	if s.State == membership.Dead {
		return fmt.Errorf("%w: group %q does not exist", groups.ErrNoGroup, name)
	}
	return fmt.Errorf("%w: group %q is not a %s group", groups.ErrNoGroup, name, wanted)
}

func (c *call) chargeMembers(s *membership.Snapshot) error {
	elements, contents := len(s.Members), 0
	for i := range s.Members {
		m := &s.Members[i]
		elements += len(m.Target) + len(m.Assigned) + len(m.Revoking)
		contents += m.Size() + len(m.Assignment)
	}
	return c.charge(elements, contents)
}

// describeGroup omits the protocol and the subscriptions during a rebalance, as Kafka does.
func describeGroup(out *kmsg.DescribeGroupsResponseGroup, s *membership.Snapshot) {
	out.State, out.ProtocolType = string(s.State), s.ProtocolType
	for _, m := range s.Members {
		member := kmsg.DescribeGroupsResponseGroupMember{MemberID: m.MemberID, InstanceID: instanceOf(&m), ClientID: m.ClientID, ClientHost: "/" + m.Host}
		if member.MemberAssignment = m.Assignment; s.State == membership.Stable {
			out.Protocol = s.Protocol
			member.ProtocolMetadata, _ = m.Metadata(s.Protocol)
		}
		out.Members = append(out.Members, member)
	}
}

func (c *call) listGroups(ctx context.Context, req *kmsg.ListGroupsRequest) *kmsg.ListGroupsResponse {
	groups, err := c.listedGroups(ctx)
	contents := 0
	for _, g := range groups {
		contents += len(g.Name) + len(g.ProtocolType)
	}
	if err = cmp.Or(err, c.charge(len(groups), contents)); err != nil {
		groups = nil
	}
	resp := &kmsg.ListGroupsResponse{ErrorCode: groupCode(err)}
	hasState, hasType := filterOf(req.StatesFilter), filterOf(req.TypesFilter)
	for _, g := range groups {
		out := kmsg.ListGroupsResponseGroup{Group: g.Name, ProtocolType: g.ProtocolType, GroupState: string(g.State), GroupType: "consumer"}
		if g.Classic {
			out.GroupType = "classic"
		}
		if hasState(out.GroupState) && hasType(out.GroupType) {
			resp.Groups = append(resp.Groups, out)
		}
	}
	return resp
}

// filterOf ignores case. Without names, it accepts everything.
func filterOf(names []string) func(string) bool {
	wanted := map[string]bool{}
	for _, name := range names {
		wanted[strings.ToLower(strings.TrimSpace(name))] = true
	}
	return func(name string) bool { return len(names) == 0 || wanted[strings.ToLower(name)] }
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

func identity(memberID string, instanceID *string) membership.Identity {
	return membership.Identity{MemberID: memberID, InstanceID: nullAsEmpty(instanceID)}
}

func instanceOf(m *membership.Member) *string {
	if m.InstanceID == "" {
		return nil
	}
	return &m.InstanceID
}

func (c *call) groups() *groups.Session { return c.conn.server.stack.Groups.For(c.session) }
