package kafkaclients

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A group has at most two members, because Kafka picks a new leader among several at random.
var (
	classicSteps  = []step{joinGroup, joinGroup, syncGroup, syncGroup, heartbeat, leaveGroup, commitOffsets, describeGroups}
	consumerSteps = []step{consumerHeartbeat, consumerHeartbeat, consumerHeartbeat, consumerHeartbeat, commitOffsets, fetchOffsets, describeGroups}
)

const sessionMillis = 1_800_000

type classicMember struct {
	identity
	join   kmsg.JoinGroupRequest // the last one that succeeded
	leader string
}

func (s *session) classicGroup() kmsg.DescribeGroupsResponseGroup {
	return peek[*kmsg.DescribeGroupsResponse](s, &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{s.prefix + "g"}}).Groups[0]
}

func has(g kmsg.DescribeGroupsResponseGroup, id string) bool {
	return slices.ContainsFunc(g.Members, func(m kmsg.DescribeGroupsResponseGroupMember) bool { return m.MemberID == id })
}

func (s *session) consumerGroup(name string) kmsg.ConsumerGroupDescribeResponseGroup {
	return peek[*kmsg.ConsumerGroupDescribeResponse](s, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{name}}).Groups[0]
}

func (s *session) hasMembers() bool {
	return len(s.classicGroup().Members)+len(s.consumerGroup(s.prefix+"g").Members) > 0
}

func (s *session) joinRequest(version int16, topic string, protocols ...string) kmsg.JoinGroupRequest {
	req := kmsg.JoinGroupRequest{Version: version, Group: s.prefix + "g", SessionTimeoutMillis: sessionMillis, RebalanceTimeoutMillis: sessionMillis, ProtocolType: "consumer"}
	for _, name := range protocols {
		req.Protocols = append(req.Protocols, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: (&kmsg.ConsumerMemberMetadata{Topics: []string{s.prefix + topic}}).AppendTo(nil)})
	}
	return req
}

func joinGroup(s *session) {
	i := s.IntN(2)
	m, req := s.classic[i], s.joinRequest(s.version(kmsg.JoinGroup, 0), "a", mostly(s, []string{"range"}, []string{"range", "sticky"}, []string{"sticky"}, nil)...)
	live := has(s.classicGroup(), m.id)
	if live && len(req.Protocols) == 1 && len(m.join.Protocols) == 1 { // see the case of a member that replaces its assignor
		req.Protocols = m.join.Protocols
	}
	switch {
	case live && m.instance != nil: // without an ID, it has restarted
		req.Version, req.InstanceID, req.MemberID = s.version(kmsg.JoinGroup, 5), m.instance, pick(s, m.id, "")
	case live:
		req.MemberID = m.id
	case req.Version >= 5 && s.coin():
		req.InstanceID = new(fmt.Sprint("pod-", i))
	}
	req.MemberID, req.SessionTimeoutMillis = mostly(s, req.MemberID, "stranger"), mostly[int32](s, sessionMillis, 5999, sessionMillis+1)
	s.join(i, req)
}

// join also makes the other member join again, if the request waits for that.
func (s *session) join(i int, req kmsg.JoinGroupRequest) {
	var resp kmsg.Response
	m, other, c, done := &s.classic[i], &s.classic[1-i], s.login(), make(chan error, 1)
	go func() {
		var err error
		resp, err = roundTrip(c, &req)
		done <- errors.Join(err, c.Close())
	}()
	waits := false
	s.until("a reply or a rebalance", func() bool {
		g := s.classicGroup()
		waits = g.State == "PreparingRebalance" && len(g.Members) == 2
		return waits || len(done) > 0 || !has(g, other.id)
	})
	var again *kmsg.JoinGroupResponse
	if waits {
		again = peek[*kmsg.JoinGroupResponse](s, &other.join)
	}
	s.check(<-done)
	joined := resp.(*kmsg.JoinGroupResponse)
	if s.joined(m, req, joined); again != nil {
		s.joined(other, other.join, again)
	}
	if req.MemberID = joined.MemberID; joined.ErrorCode == kerr.MemberIDRequired.Code {
		s.join(i, req)
	}
}

func (s *session) joined(m *classicMember, req kmsg.JoinGroupRequest, resp *kmsg.JoinGroupResponse) {
	if s.record(&req, resp); resp.ErrorCode == 0 {
		req.MemberID = resp.MemberID
		*m = classicMember{identity{resp.MemberID, resp.Generation, req.InstanceID}, req, resp.LeaderID}
	}
}

func (s *session) sync(who identity, protocol string) {
	req := &kmsg.SyncGroupRequest{Group: s.prefix + "g", MemberID: who.id, Generation: who.generation, InstanceID: who.instance, ProtocolType: new("consumer"), Protocol: &protocol}
	for i, m := range s.classic[:mostly(s, 2, 1)] {
		assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: s.prefix + "a", Partitions: []int32{int32(i)}}}}
		req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.id, MemberAssignment: assignment.AppendTo(nil)})
	}
	s.ask(req)
}

func syncGroup(s *session) {
	if m := pick(s, s.classic[:]...); m.id == m.leader || s.classicGroup().State != "CompletingRebalance" { // a follower would wait
		s.sync(s.garbled(m.identity), mostly(s, "range", "sticky"))
	}
}

func heartbeat(s *session) {
	m := s.anyone()
	s.ask(&kmsg.HeartbeatRequest{Group: s.group(), MemberID: m.id, Generation: m.generation, InstanceID: m.instance})
}

func leaveGroup(s *session) {
	m := s.anyone()
	s.ask(&kmsg.LeaveGroupRequest{Group: s.group(), MemberID: m.id, Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id, InstanceID: m.instance}}})
}

// consumerMember uses the newer protocol.
type consumerMember struct {
	identity
	assigned []kmsg.ConsumerGroupHeartbeatRequestTopic
	heard    time.Time // before the last heartbeat that renewed its session; zero once it has left
}

// mayHaveExpired reports whether the machine was too slow for Strandline's session timeout of 45 seconds.
func (m consumerMember) mayHaveExpired() bool {
	return !m.heard.IsZero() && time.Since(m.heard) > 44*time.Second
}

// consumerJoin uses the range assignor, whose result Kafka specifies.
func (s *session) consumerJoin(id string, topics ...string) *kmsg.ConsumerGroupHeartbeatRequest {
	return &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: s.prefix + "g", MemberID: id, RebalanceTimeoutMillis: sessionMillis, ServerAssignor: new("range"),
		SubscribedTopicNames: topics, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
}

func (s *session) consumerBeat(m *consumerMember) *kmsg.ConsumerGroupHeartbeatRequest {
	return &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: s.prefix + "g", MemberID: m.id, MemberEpoch: m.generation, InstanceID: m.instance, RebalanceTimeoutMillis: -1, Topics: m.assigned}
}

func consumerHeartbeat(s *session) {
	i := s.IntN(2)
	m := &s.consumers[i]
	req := s.consumerBeat(m)
	switch choice := s.IntN(16); {
	case m.generation <= 0 || choice == 0:
		req = s.consumerJoin(fmt.Sprint("consumer-", i), mostly(s, some(s.topic), nil)...)
		if req.ServerAssignor = mostly(s, req.ServerAssignor, new("unheard")); i == 0 {
			req.InstanceID, req.MemberID = new("a-pod"), fmt.Sprint(req.MemberID, "-", len(s.transcript))
		}
	case choice == 1:
		req.MemberEpoch = pick[int32](s, -1, -2)
	case choice == 2:
		req.SubscribedTopicNames = some(s.topic)
	case choice == 3:
		req.MemberEpoch += pick[int32](s, -1, 1)
	case choice == 4:
		req.MemberID = pick(s, "stranger", "")
	case choice == 5:
		req.Group = pick(s, s.prefix+"h", "")
	case choice < 9:
		req.Topics = nil
	}
	if req.Version = s.version(kmsg.ConsumerGroupHeartbeat, 0); s.consumerGroup(req.Group).ErrorCode != 0 {
		s.when = "A heartbeat for a missing group"
	}
	s.beat(m, req)
}

func (s *session) beat(m *consumerMember, req *kmsg.ConsumerGroupHeartbeatRequest) {
	sent := time.Now()
	resp := s.send(req).(*kmsg.ConsumerGroupHeartbeatResponse)
	if resp.ErrorCode != 0 {
		return
	}
	if resp.MemberEpoch >= 0 {
		m.heard = sent
	} else if resp.MemberEpoch == -1 {
		m.heard = time.Time{}
	}
	if m.identity = (identity{req.MemberID, resp.MemberEpoch, req.InstanceID}); resp.Assignment != nil {
		m.assigned = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range resp.Assignment.Topics {
			m.assigned = append(m.assigned, kmsg.ConsumerGroupHeartbeatRequestTopic(t))
		}
	}
}

// changeProtocol replaces a classic member with one of the newer protocol, and back.
func changeProtocol(s *session) {
	s.create("a", 1)
	old, next := &s.classic[0], &s.consumers[0]
	classicRound := func() {
		s.ask(&kmsg.HeartbeatRequest{Group: s.prefix + "g", MemberID: old.id, Generation: old.generation})
		req := s.joinRequest(9, "a", "range")
		req.MemberID = old.id
		s.join(0, req)
		s.sync(old.identity, "range")
		describeGroups(s)
	}
	classicRound()
	s.beat(next, s.consumerJoin("last", s.prefix+"a"))
	describeGroups(s)
	classicRound()
	s.beat(next, s.consumerBeat(next))
	next.generation = -1
	s.beat(next, s.consumerBeat(next))
	describeGroups(s)
	classicRound()
}
