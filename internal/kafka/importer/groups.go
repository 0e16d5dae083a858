package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/base/printable"
)

// The types of groups.
const (
	classicGroup  = "classic"
	consumerGroup = "consumer"
	shareGroup    = "share"
	streamsGroup  = "streams"
)

type listedGroup struct {
	kind        string
	empty       bool // false if the broker reports no state
	coordinator int32
}

// checkGroupsVisible is needed because ListGroups silently omits the groups that a user may not
// describe, and those without a coordinator.
func (c *cluster) checkGroupsVisible(ctx context.Context) error {
	if c.layouts(ctx, []string{offsetsTopic})[offsetsTopic].value.leaderless {
		return tryAgain(fmt.Errorf("a partition of %s has no leader in %s, so some groups cannot be checked; start its brokers", offsetsTopic, c.Name))
	}
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	if resp, err := req.RequestWith(ctx, c.Client); err == nil && resp.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationDescribe) != 0 {
		return nil
	}
	_, err := c.acls(ctx) // this needs the same right, and works before Kafka 2.8
	switch {
	case errors.Is(err, kerr.SecurityDisabled):
		return nil
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return fmt.Errorf("%s may hide groups from this user, so their offsets could be missed; grant it Describe on the cluster and on all groups", c.Name)
	}
	return err
}

// groups returns all groups, or fails.
func (c *cluster) groups(ctx context.Context) (map[string]listedGroup, error) {
	if err := c.checkGroupsVisible(ctx); err != nil {
		return nil, err
	}
	groups := map[string]listedGroup{}
	return groups, c.Retry(ctx, "listing groups", func(ctx context.Context) error {
		for _, shard := range c.Client.RequestSharded(ctx, kmsg.NewPtrListGroupsRequest()) {
			if shard.Err != nil {
				return shard.Err
			}
			resp := shard.Resp.(*kmsg.ListGroupsResponse)
			if resp.ErrorCode != 0 {
				return kerr.ErrorForCode(resp.ErrorCode)
			}
			for _, g := range resp.Groups {
				groups[g.Group] = listedGroup{strings.ToLower(g.GroupType), strings.EqualFold(g.GroupState, "Empty"), shard.Meta.NodeID}
			}
		}
		return nil
	})
}

// subscription is what the members of a group read.
type subscription struct {
	active   bool
	topics   []string
	patterns []*regexp.Regexp
	opaque   bool // the members are no consumers, so only the group's offsets show what they read
}

func (s subscription) uses(group, topic string, hasOffsets bool) bool {
	// Kafka Streams writes to its changelogs without subscribing to them.
	isChangelog := strings.HasPrefix(topic, group+"-") && strings.HasSuffix(topic, "-changelog")
	switch {
	case !s.active:
		return false
	case s.opaque:
		return hasOffsets
	case isChangelog || slices.Contains(s.topics, topic):
		return true
	}
	return slices.ContainsFunc(s.patterns, func(p *regexp.Regexp) bool { return p.MatchString(topic) })
}

// subscriptions describes the groups that may have members.
func (c *cluster) subscriptions(ctx context.Context, groups map[string]listedGroup) results[subscription] {
	byKind := map[string][]string{}
	for name, g := range groups {
		if !g.empty {
			byKind[g.kind] = append(byKind[g.kind], name)
		}
	}
	all := results[subscription]{}
	for kind, names := range byKind {
		b := batch[subscription]{what: "reading its members", send: func(ctx context.Context, page []string, out results[subscription]) error {
			switch kind {
			case classicGroup, "":
				return c.describeClassic(ctx, page, out)
			case consumerGroup:
				return c.describeConsumers(ctx, page, out)
			case shareGroup:
				return c.describeShares(ctx, page, out)
			case streamsGroup:
				for _, name := range page {
					s, err := c.describeStreams(ctx, name, groups[name].coordinator)
					out.set(name, s, err)
				}
				return nil
			}
			return fmt.Errorf("it has the unknown type %q; stop its members", kind)
		}}
		maps.Copy(all, b.run(ctx, c, names))
	}
	return all
}

var errRebalancing = tryAgain(errors.New("it is rebalancing, so its topics are unknown; wait, or stop its members"))

func (c *cluster) describeClassic(ctx context.Context, names []string, out results[subscription]) error {
	resp, err := (&kmsg.DescribeGroupsRequest{Groups: names}).RequestWith(ctx, c.Client)
	if resp == nil {
		return err
	}
	for _, g := range resp.Groups {
		s, err := classicSubscription(g)
		out.set(g.Group, s, err)
	}
	return err
}

func classicSubscription(g kmsg.DescribeGroupsResponseGroup) (subscription, error) {
	s := subscription{active: len(g.Members) > 0, opaque: g.ProtocolType != "consumer"}
	if g.ErrorCode != 0 || s.opaque {
		return s, codeError(g.ErrorCode, g.ErrorMessage)
	}
	for _, m := range g.Members {
		if len(m.ProtocolMetadata) < 2 {
			return s, errRebalancing
		}
		// Every version starts like version 0, and some clients omit later fields.
		var subscribed kmsg.ConsumerMemberMetadata
		if err := subscribed.ReadFrom(append([]byte{0, 0}, m.ProtocolMetadata[2:]...)); err != nil {
			return s, fmt.Errorf("the subscription of client %s is unreadable: %w; stop that client", printable.Name(m.ClientID), err)
		}
		s.topics = append(s.topics, subscribed.Topics...)
	}
	return s, nil
}

func (c *cluster) describeConsumers(ctx context.Context, names []string, out results[subscription]) error {
	resp, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: names}).RequestWith(ctx, c.Client)
	if resp == nil {
		return err
	}
	for _, g := range resp.Groups {
		s, err := consumerSubscription(g)
		out.set(g.Group, s, err)
	}
	return err
}

func consumerSubscription(g kmsg.ConsumerGroupDescribeResponseGroup) (subscription, error) {
	s := subscription{active: len(g.Members) > 0}
	for _, m := range g.Members {
		s.topics = append(s.topics, m.SubscribedTopics...)
		for _, assigned := range m.Assignment.TopicPartitions {
			s.topics = append(s.topics, assigned.Topic)
		}
		if text(m.SubscribedTopicRegex) == "" {
			continue
		}
		pattern, err := regexp.Compile("^(?:" + *m.SubscribedTopicRegex + ")$")
		if err != nil {
			return s, fmt.Errorf("the pattern of client %s is unreadable: %w; stop that client", printable.Name(m.ClientID), err)
		}
		s.patterns = append(s.patterns, pattern)
	}
	return s, codeError(g.ErrorCode, g.ErrorMessage)
}

func (c *cluster) describeShares(ctx context.Context, names []string, out results[subscription]) error {
	resp, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: names}).RequestWith(ctx, c.Client)
	if resp == nil {
		return err
	}
	for _, g := range resp.Groups {
		s := subscription{active: len(g.Members) > 0}
		for _, m := range g.Members {
			s.topics = append(s.topics, m.SubscribedTopicNames...)
		}
		out.set(g.GroupID, s, codeError(g.ErrorCode, g.ErrorMessage))
	}
	return err
}

// describeStreams takes the coordinator, because the client does not route this request.
func (c *cluster) describeStreams(ctx context.Context, name string, coordinator int32) (s subscription, _ error) {
	resp, err := (&kmsg.StreamsGroupDescribeRequest{Groups: []string{name}}).RequestWith(ctx, c.Client.Broker(int(coordinator)))
	if err != nil {
		return s, err
	}
	if len(resp.Groups) != 1 {
		return s, errOmitted
	}
	g := resp.Groups[0]
	if s.active = len(g.Members) > 0; !s.active {
		return s, codeError(g.ErrorCode, g.ErrorMessage)
	}
	if g.Topology == nil || len(g.Topology.Subtopologies) == 0 {
		return s, errRebalancing
	}
	for _, part := range g.Topology.Subtopologies {
		s.topics = slices.Concat(s.topics, part.SourceTopics, part.RepartitionSinkTopics)
	}
	return s, nil
}

func (r *run) warnOfGroupTypes(groups map[string]listedGroup) {
	for _, name := range sortedKeys(groups) {
		switch groups[name].kind {
		case shareGroup:
			r.report(Warning, "", fmt.Sprintf("Strandline has no share groups, so the positions of group %s are not copied", name))
		case streamsGroup:
			r.report(Warning, "", fmt.Sprintf("group %s uses group.protocol=streams; with Strandline, its application needs group.protocol=classic", name))
		}
	}
}
