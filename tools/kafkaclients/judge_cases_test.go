package kafkaclients

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const onlyInKafka3 = "A config that only Kafka 3 or tiered storage allows"

// cases are the scripts without a seed. Most are named after a row of the table of differences.
// The brokers' states differ after those, so the random steps avoid them.
var cases = []script{
	{"every config", everyConfig},
	{"a change of protocol", changeProtocol},
	onTopic("fetch sessions by name", fetchSessions(7, 13)),
	onTopic("fetch sessions by ID", fetchSessions(18, 12)),
	onTopic("cleanup policies", changePolicies),
	onTopic("timestamps in other units", timestampsInOtherUnits),
	onTopic("reassignments", reassignments),
	{"pages of partitions", pagesOfPartitions},
	onTopic("acks=0", func(s *session) {
		s.produceOne(12, 0, encode(single("unanswered")))
		s.put(single("answered"))
	}),
	onTopic("a batch that expands to 20 MiB", func(s *session) {
		large := kmsg.Record{Value: make([]byte, 10<<20)}
		s.putCompressed(9, newBatch(firstMillis, large, large))
		s.put(single("next"))
	}),

	{"A topic's first use", func(s *session) {
		s.send(&kmsg.MetadataRequest{Version: 12, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new(s.prefix + "a")}}})
	}},
	{"A topic name of over 180 characters, or an internal one", func(s *session) {
		s.create(strings.Repeat("n", 200), 1)
		s.validate(kmsg.CreateTopicsRequestTopic{Topic: "__share_group_state", NumPartitions: 1, ReplicationFactor: 1})
	}},
	{"Kafka's internal topics", func(s *session) {
		const name = "__consumer_offsets"
		s.sendProduce(&kmsg.ProduceRequest{Version: 9, Acks: -1, Topics: []kmsg.ProduceRequestTopic{
			{Topic: name, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: encode(single("v"))}}},
		}})
		s.send(&kmsg.MetadataRequest{Version: 12, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new(name)}}})
	}},
	{"Topic names that differ only in . and _", func(s *session) { s.create("a.b", 1); s.create("a_b", 1) }},
	{"Replicas that do not fit the cluster", func(s *session) {
		s.create("b", 1)
		s.ask(&kmsg.CreatePartitionsRequest{TimeoutMillis: waitMillis, Topics: []kmsg.CreatePartitionsRequestTopic{
			{Topic: s.prefix + "b", Count: 2, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{77}}}},
		}})
		s.reassign(0, "b", 0, []int32{77, 77})
		for _, factor := range []int16{0, 3} {
			s.validate(kmsg.CreateTopicsRequestTopic{Topic: s.prefix + "a", NumPartitions: 1, ReplicationFactor: factor})
		}
		for _, count := range []int32{-1, 1} {
			elsewhere := []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{77}}}
			s.validate(kmsg.CreateTopicsRequestTopic{Topic: s.prefix + "a", NumPartitions: count, ReplicationFactor: -1, ReplicaAssignment: elsewhere})
		}
	}},
	{"Over 10,000 partitions", func(s *session) {
		s.validate(kmsg.CreateTopicsRequestTopic{Topic: s.prefix + "a", NumPartitions: 10_001, ReplicationFactor: 1})
	}},
	{"Another broker's configs", func(s *session) {
		s.ask(&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "77"}}})
	}},
	{"A null config in a new topic", func(s *session) { s.create("a", 1, kmsg.CreateTopicsRequestTopicConfig{Name: "retention.ms"}) }},
	{onlyInKafka3, func(s *session) {
		s.create("a", 1, kmsg.CreateTopicsRequestTopicConfig{Name: "message.format.version", Value: new("3.0-IV1")})
		s.create("b", 1, kmsg.CreateTopicsRequestTopicConfig{Name: "remote.storage.enable", Value: new("true")})
	}},
	{"Changing a broker's or a group's config", func(s *session) {
		change := func(kind kmsg.ConfigResourceType, resource, name string) kmsg.IncrementalAlterConfigsRequestResource {
			return kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: resource, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: new("10000")}}}
		}
		s.ask(&kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true, Resources: []kmsg.IncrementalAlterConfigsRequestResource{
			change(kmsg.ConfigResourceTypeBroker, fmt.Sprint(s.broker.id), "message.max.bytes"), change(kmsg.ConfigResourceTypeGroupConfig, "g", "consumer.heartbeat.interval.ms"),
		}})
		s.alterDefaults(kmsg.IncrementalAlterConfigOpSet, true, "max.connections=9000")
	}},
	{"Resetting the cluster's min.insync.replicas", func(s *session) { s.alterDefaults(kmsg.IncrementalAlterConfigOpDelete, true, "min.insync.replicas") }},
	{"A broker's other configs", func(s *session) {
		s.send(&kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(s.broker.id), ConfigNames: []string{"num.io.threads"}},
		}})
	}},
	onTopic("A name or partition twice in one request", func(s *session) {
		req := listOne(6, s.prefix+"a", 0, -1)
		req.Topics = append(req.Topics, req.Topics...)
		s.send(req)
		s.send(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: waitMillis, TopicNames: []string{s.prefix + "a", s.prefix + "a"}})
	}),

	onTopic("Produce 0 to 2", func(s *session) {
		for version := range int16(3) {
			s.produceOne(version, -1, encode(single("v")))
		}
	}),
	onTopic("A used sequence with other records", func(s *session) {
		id := s.newProducer()
		s.put(sequenced(id, 0, "first"), sequenced(id, 0, "second"))
	}),
	onTopic("A batch after a gap is sent twice in a row", func(s *session) {
		id := s.newProducer()
		for _, sequence := range []int32{0, 2, 2} {
			s.produceOne(9, -1, encode(sequenced(id, sequence, "v")))
		}
	}),
	onTopic("a first sequence above 0 in an empty partition", func(s *session) { s.put(sequenced(s.newProducer(), 5, "v")) }),
	onTopic("a retry of deleted records", func(s *session) {
		b := sequenced(s.newProducer(), 0, "v")
		s.put(b)
		s.trim(s.prefix+"a", 0, -1)
		s.put(b)
	}),
	onTopic("A base offset, a producer without a sequence, or zstd before Produce 7", func(s *session) {
		based := single("v")
		based.FirstOffset = 7
		s.put(based, sequenced(s.newProducer(), -1, "v"))
		s.putCompressed(6, single("v"))
	}),
	onTopic("Bytes after a batch", func(s *session) { s.produceOne(9, -1, append(encode(single("v")), 0)) }),
	onTopic("Records that cannot be decompressed", func(s *session) {
		b := single("v")
		for _, b.Attributes = range []int16{1, 7} {
			s.put(b)
		}
	}),
	onTopic("A timestamp over an hour ahead", func(s *session) { s.put(newBatch(testBegan.AddDate(1, 0, 0).UnixMilli(), kmsg.Record{})) }),
	onTopic("A record of over 16 MiB", func(s *session) { s.putCompressed(9, newBatch(firstMillis, kmsg.Record{Value: make([]byte, 17<<20)})) }),
	onTopic("A fetch session of another connection, or its earlier one", func(s *session) {
		earlier, _ := s.fetchSession(12)
		later, _ := s.fetchSession(12)
		s.send(earlier)
		s.reconnect()
		s.send(later)
	}),
	onTopic("A wrong leader epoch", func(s *session) { s.send(s.fetchFirst(-1, 5)) }),

	onTopic("A commit from before its topic was created again", func(s *session) {
		s.join(0, s.joinRequest(9, "a", "range"))
		s.sync(s.classic[0].identity, "range")
		s.send(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: waitMillis, TopicNames: []string{s.prefix + "a"}})
		s.create("a", 1)
		s.commit("g", s.classic[0].identity)
	}),
	{"A group twice in one request", func(s *session) { s.ask(&kmsg.DescribeGroupsRequest{Groups: []string{s.prefix + "g", s.prefix + "g"}}) }},
	onTopic("A group name of over 512 bytes", func(s *session) { s.commit(strings.Repeat("g", 600), identity{generation: -1}) }),
	onTopic("A static member restarts with other topics", func(s *session) {
		first, second := s.joinRequest(5, "a", "range"), s.joinRequest(5, "b", "range")
		first.InstanceID, second.InstanceID = new("pod"), new("pod")
		s.join(0, first)
		s.sync(s.classic[0].identity, "range")
		s.join(0, second)
	}),
	onTopic("A static member repeats its first heartbeat", func(s *session) {
		req := s.consumerJoin("m", s.prefix+"a")
		req.InstanceID = new("pod")
		s.send(req)
		s.send(req)
	}),
	onTopic("A member replaces its assignor", func(s *session) {
		s.join(0, s.joinRequest(3, "a", "range"))
		req := s.joinRequest(3, "a", "sticky")
		req.MemberID = s.classic[0].id
		s.join(0, req)
	}),
	onTopic("Several replies to heartbeats are lost", func(s *session) {
		m := &s.consumers[0]
		s.beat(m, s.consumerJoin("m", s.prefix+"a"))
		for _, added := range []string{"x", "y", "z"} {
			req := s.consumerBeat(m)
			req.SubscribedTopicNames = []string{s.prefix + "a", s.prefix + added}
			s.send(req)
		}
	}),
	onTopic("A new pattern", func(s *session) {
		req := s.consumerJoin("m")
		for _, pattern := range []string{"(", s.prefix + ".*"} {
			req.SubscribedTopicRegex = &pattern
			s.send(req)
		}
	}),
}

func onTopic(name string, run step) script {
	return script{name, func(s *session) { s.create("a", 1); run(s) }}
}

func single(value string) kmsg.RecordBatch {
	return newBatch(firstMillis, kmsg.Record{Value: []byte(value)})
}

func sequenced(producer int64, sequence int32, value string) kmsg.RecordBatch {
	b := single(value)
	b.ProducerID, b.ProducerEpoch, b.FirstSequence = producer, 0, sequence
	return b
}

func (s *session) put(batches ...kmsg.RecordBatch) {
	for _, b := range batches {
		s.produceOne(9, -1, encode(b))
	}
}

func (s *session) putCompressed(version int16, b kmsg.RecordBatch) {
	s.compress(&b, kgo.ZstdCompression())
	s.produceOne(version, -1, encode(b))
}

func (s *session) fetchFirst(sessionEpoch, leaderEpoch int32) *kmsg.FetchRequest {
	req, p := kmsg.NewPtrFetchRequest(), fetchFrom(0, 0)
	req.Version, req.SessionEpoch, p.CurrentLeaderEpoch = 12, sessionEpoch, leaderEpoch
	req.Topics = []kmsg.FetchRequestTopic{{Topic: s.prefix + "a", Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return req
}

func (s *session) commit(group string, who identity) {
	s.send(&kmsg.OffsetCommitRequest{Version: 8, Group: s.prefix + group, MemberID: who.id, Generation: who.generation, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: s.prefix + "a", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 3, LeaderEpoch: -1}}},
	}})
}
