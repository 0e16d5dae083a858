package kafkaclients

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var offsetSteps = []step{commitOffsets, commitOffsets, fetchOffsets, fetchOffsets, deleteOffsets, describeGroups, listGroups, deleteGroups}

// group is mostly the one that has the session's members.
func (s *session) group() string { return s.prefix + mostly(s, "g", "h") }

// identity is how a request names a member.
type identity struct {
	id         string
	generation int32
	instance   *string
}

// garbled now and then changes a part of an identity.
func (s *session) garbled(m identity) identity {
	return identity{mostly(s, m.id, "stranger", ""), mostly(s, m.generation, m.generation-1, m.generation+1), mostly(s, m.instance, nil, new("pod-0"))}
}

func (s *session) anyone() identity {
	all := []identity{{generation: -1}}
	for _, m := range []identity{s.classic[0].identity, s.classic[1].identity, s.consumers[0].identity, s.consumers[1].identity} {
		if m.id != "" {
			all = append(all, m, m)
		}
	}
	return s.garbled(pick(s, all...))
}

func commitOffsets(s *session) {
	m := s.anyone()
	req := &kmsg.OffsetCommitRequest{Group: s.group(), MemberID: m.id, Generation: m.generation, InstanceID: m.instance, RetentionTimeMillis: -1}
	for _, name := range some(s.topic) {
		t := kmsg.OffsetCommitRequestTopic{Topic: name, TopicID: s.topicID(name)}
		for _, p := range some(s.partition) {
			offset, note := s.Int64N(50)-1, mostly(s, new("note"), nil, new(""), new(strings.Repeat("n", 4096)))
			if m.generation > 0 { // otherwise Kafka can create a group, which it shows only after some later write
				note = mostly(s, note, new(strings.Repeat("n", 4097)))
			}
			if len(s.topicIDs[name]) > 1 { // see the case of a topic that is created again
				offset = 0
			}
			t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: offset, Timestamp: -1, LeaderEpoch: pick[int32](s, -1, 0), Metadata: note})
		}
		req.Topics = append(req.Topics, t)
	}
	req.Version = s.version(kmsg.OffsetCommit, pick[int16](s, 0, 9))
	s.send(req)
}

func fetchOffsets(s *session) {
	req := &kmsg.OffsetFetchRequest{Version: s.version(kmsg.OffsetFetch, 0), Group: s.group(), RequireStable: s.coin()}
	g := kmsg.NewOffsetFetchRequestGroup()
	if m := s.anyone(); m.id != "" {
		g.MemberID, g.MemberEpoch = &m.id, m.generation
	}
	if req.Version < 2 || s.coin() {
		for _, name := range some(s.topic) {
			partitions := some(s.partition)
			req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: name, Partitions: partitions})
			g.Topics = append(g.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: name, TopicID: s.topicID(name), Partitions: partitions})
		}
	}
	for _, g.Group = range some(s.group) {
		req.Groups = append(req.Groups, g)
	}
	s.send(req)
}

func deleteOffsets(s *session) {
	s.ask(&kmsg.OffsetDeleteRequest{Group: s.group(), Topics: []kmsg.OffsetDeleteRequestTopic{
		{Topic: s.topic(), Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: s.partition()}}},
	}})
}

func describeGroups(s *session) {
	s.ask(&kmsg.DescribeGroupsRequest{Groups: some(s.group), IncludeAuthorizedOperations: s.coin()})
	s.ask(&kmsg.ConsumerGroupDescribeRequest{Groups: some(s.group), IncludeAuthorizedOperations: s.coin()})
}

func listGroups(s *session) {
	states, types := []string{pick(s, "Empty", "stable", "Reconciling", "unheard")}, []string{pick(s, "classic", "Consumer", "share")}
	s.ask(&kmsg.ListGroupsRequest{StatesFilter: states[:s.IntN(2)], TypesFilter: types[:s.IntN(2)]})
}

func deleteGroups(s *session) { s.ask(&kmsg.DeleteGroupsRequest{Groups: some(s.group)}) }
