package kafka

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/group"
)

func (c *call) describeGroups(ctx context.Context, req *kmsg.DescribeGroupsRequest) *kmsg.DescribeGroupsResponse {
	resp, seen := &kmsg.DescribeGroupsResponse{}, map[string]bool{}
	for _, name := range req.Groups {
		if seen[name] { // repeating a name must not multiply the response
			continue
		}
		seen[name] = true
		s, err := c.session.DescribeGroup(ctx, name)
		out := kmsg.NewDescribeGroupsResponseGroup()
		if out.Group, out.ErrorCode = name, groupCode(err); err == nil {
			describeGroup(&out, &s)
		}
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
	groups, err := c.session.ListGroups(ctx)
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
	resp, seen := &kmsg.DeleteGroupsResponse{}, map[string]bool{}
	for _, name := range req.Groups {
		if !seen[name] {
			seen[name] = true
			resp.Groups = append(resp.Groups, kmsg.DeleteGroupsResponseGroup{Group: name, ErrorCode: groupCode(c.session.DeleteGroup(ctx, name))})
		}
	}
	return resp
}
