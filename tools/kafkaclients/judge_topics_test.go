package kafkaclients

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const waitMillis = 120_000

var topicSteps = []step{createTopics, createTopics, deleteTopics, createPartitions, metadata, metadata, describeConfigs, alterConfigs, alterSomeConfigs, describeLogDirs}

func (s *session) topic() string {
	return s.prefix + mostly(s, pick(s, "a", "a", "b"), "c", "not valid")
}

func (s *session) partition() int32 { return mostly(s, pick[int32](s, 0, 0, 1), 2, 9, -1) }

// topicID is now and then that of an earlier topic with the name.
func (s *session) topicID(name string) uuid {
	ids := append([]uuid{{1, name[len(name)-1]}}, s.topicIDs[name]...)
	return mostly(s, ids[len(ids)-1], ids...)
}

func (s *session) create(name string, partitions int32, configs ...kmsg.CreateTopicsRequestTopicConfig) {
	s.send(&kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: waitMillis, Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: s.prefix + name, NumPartitions: partitions, ReplicationFactor: 1, Configs: configs},
	}})
	s.settle()
}

// awaitChanges waits for changes of topics, users and ACLs, which Kafka applies in order but after
// its reply. Once a second later change is visible, it has finished with all before the first.
func (s *session) awaitChanges() {
	marker := "marker-" + s.prefix
	if s.barriers < s.broker.barriers {
		peek[kmsg.Response](s, &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: waitMillis, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: marker, NumPartitions: 1, ReplicationFactor: 1}}})
	}
	for range s.broker.barriers {
		s.barriers++
		config := kmsg.AlterConfigsRequestResourceConfig{Name: "flush.ms", Value: new(fmt.Sprint(s.barriers))}
		peek[kmsg.Response](s, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: marker, Configs: []kmsg.AlterConfigsRequestResourceConfig{config}},
		}})
		s.until("a change of topics", func() bool { return s.config(marker, config.Name) == *config.Value })
	}
}

// settle waits for the last request's changes, and learns the IDs of new topics.
func (s *session) settle() {
	if !strings.Contains(s.transcript[len(s.transcript)-1].reply.String(), "ErrorCode:NONE") {
		return
	}
	s.awaitChanges()
	for _, name := range []string{s.prefix + "a", s.prefix + "b", s.prefix + "c"} {
		for _, t := range peek[*kmsg.MetadataResponse](s, &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}).Topics {
			if *t.Topic == name && t.ErrorCode == 0 && !slices.Contains(s.topicIDs[name], t.TopicID) {
				s.topicIDs[name] = append(s.topicIDs[name], t.TopicID)
				s.alias(fmt.Sprint(t.TopicID), true, "id")
			}
		}
	}
}

func (s *session) config(topic, name string) string {
	req := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{name}}}}
	if configs := peek[*kmsg.DescribeConfigsResponse](s, req).Resources[0].Configs; len(configs) > 0 {
		return *configs[0].Value
	}
	return ""
}

// settings delete no record while a script runs. everyConfig tries the other names and values.
var settings = []string{
	"retention.ms=-1", "retention.ms=9223372036854775807", "retention.ms= 86400000 ", "retention.ms=soon", "retention.bytes=1000000000",
	"max.message.bytes=500", "max.message.bytes=30000000", "message.timestamp.type=LogAppendTime", "message.timestamp.type=CreateTime",
	"message.timestamp.before.max.ms=60000", "message.timestamp.after.max.ms=60000", "cleanup.policy=delete", "cleanup.policy=never",
	"min.insync.replicas=1", "min.cleanable.dirty.ratio=.25", "compression.zstd.level=9", "leader.replication.throttled.replicas=0:1", "unheard.of=1",
}

func (s *session) settings() (configs []kmsg.CreateTopicsRequestTopicConfig) {
	for range s.IntN(3) {
		name, text, _ := strings.Cut(pick(s, settings...), "=")
		if len(configs) == 0 || configs[0].Name != name {
			configs = append(configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &text})
		}
	}
	return configs
}

func createTopics(s *session) {
	req := &kmsg.CreateTopicsRequest{TimeoutMillis: waitMillis, ValidateOnly: mostly(s, false, true)}
	for _, name := range some(s.topic) {
		t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: mostly[int32](s, 2, 1, 0, -1, -2), ReplicationFactor: pick[int16](s, 1, -1), Configs: s.settings()}
		if mostly(s, false, true) {
			t.NumPartitions, t.ReplicationFactor, t.ReplicaAssignment = -1, -1, []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{s.broker.id}}}
		}
		req.Topics = append(req.Topics, t)
	}
	s.ask(req)
	s.settle()
}

func deleteTopics(s *session) {
	if s.hasMembers() { // see the case of a topic that is created again
		return
	}
	name := s.prefix + pick(s, "a", "b", "b", "c", "not valid")
	byName, byID := kmsg.DeleteTopicsRequestTopic{Topic: &name}, kmsg.DeleteTopicsRequestTopic{TopicID: s.topicID(name)}
	t := mostly(s, pick(s, byName, byID), kmsg.DeleteTopicsRequestTopic{}, kmsg.DeleteTopicsRequestTopic{Topic: &name, TopicID: byID.TopicID})
	s.send(&kmsg.DeleteTopicsRequest{Version: pick(s, 6, s.version(kmsg.DeleteTopics, 0)), TimeoutMillis: waitMillis, TopicNames: []string{name}, Topics: []kmsg.DeleteTopicsRequestTopic{t}})
	s.producer = nil
	s.settle()
	// Kafka's one coordinator answers this write after it has deleted the topic's offsets.
	peek[kmsg.Response](s, &kmsg.DeleteGroupsRequest{Groups: []string{"none"}})
}

func createPartitions(s *session) {
	req := &kmsg.CreatePartitionsRequest{TimeoutMillis: waitMillis, ValidateOnly: mostly(s, false, true)}
	for _, name := range some(s.topic) {
		req.Topics = append(req.Topics, kmsg.CreatePartitionsRequestTopic{Topic: name, Count: s.Int32N(6) - 1})
	}
	s.ask(req)
	s.settle()
}

func metadata(s *session) {
	req := &kmsg.MetadataRequest{Version: s.version(kmsg.Metadata, 0), IncludeClusterAuthorizedOperations: s.coin(), IncludeTopicAuthorizedOperations: s.coin()}
	if s.IntN(4) > 0 {
		req.Topics = []kmsg.MetadataRequestTopic{}
		for range s.IntN(4) {
			switch name := s.topic(); {
			case req.Version >= 10 && s.coin():
				req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{TopicID: s.topicID(name)})
			case req.Version >= 4 || s.config(name, "flush.ms") != "": // older versions always create topics
				req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
			}
		}
	}
	s.send(req)
}

func describeConfigs(s *session) {
	req := &kmsg.DescribeConfigsRequest{IncludeSynonyms: s.coin(), IncludeDocumentation: mostly(s, false, true)}
	for _, name := range some(s.topic) {
		r := kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name}
		for _, c := range s.settings() {
			r.ConfigNames = append(r.ConfigNames, c.Name)
		}
		req.Resources = append(req.Resources, r)
	}
	if s.coin() {
		names := []string{"message.max.bytes", "num.partitions", "auto.create.topics.enable", "default.replication.factor", "unheard.of"}
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: mostly(s, fmt.Sprint(s.broker.id), ""), ConfigNames: names})
	}
	s.ask(req)
}

func alterConfigs(s *session) {
	r := kmsg.AlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: s.topic()}
	for _, c := range s.settings() {
		r.Configs = append(r.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: c.Name, Value: mostly(s, c.Value, nil)})
	}
	s.ask(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{r}, ValidateOnly: mostly(s, false, true)})
	s.settle()
}

func alterSomeConfigs(s *session) {
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: s.topic()}
	for _, c := range s.settings() {
		op := pick(s, kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOp(s.IntN(4)))
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: c.Name, Op: op, Value: mostly(s, c.Value, nil)})
	}
	s.ask(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}, ValidateOnly: mostly(s, false, true)})
	s.settle()
}

func (s *session) validate(t kmsg.CreateTopicsRequestTopic) kmsg.Response {
	return s.send(&kmsg.CreateTopicsRequest{Version: 6, TimeoutMillis: waitMillis, ValidateOnly: true, Topics: []kmsg.CreateTopicsRequestTopic{t}})
}

// everyConfig validates values of every type for each config that the broker describes.
func everyConfig(s *session) {
	t := kmsg.CreateTopicsRequestTopic{Topic: s.prefix + "a", NumPartitions: 1, ReplicationFactor: 1}
	validate := func(configs ...kmsg.CreateTopicsRequestTopicConfig) kmsg.Response {
		t.Configs = configs
		return s.validate(t)
	}
	all := validate().(*kmsg.CreateTopicsResponse).Topics[0].Configs
	slices.SortFunc(all, func(a, b kmsg.CreateTopicsResponseTopicConfig) int { return strings.Compare(a.Name, b.Name) })
	for _, c := range all {
		for _, text := range []string{"-3", "-2", "-1", "0", "+1", "13", "23", " 2000000", "2147483648", "9223372036854775808", "0.5", "1e-4", "FALSE", "lz4", "*", "1:2, 3:4", "x"} {
			if s.when = ""; c.Name == "segment.bytes" && text == "23" {
				s.when = onlyInKafka3
			}
			validate(kmsg.CreateTopicsRequestTopicConfig{Name: c.Name, Value: &text})
		}
	}
}

func describeLogDirs(s *session) {
	s.ask(&kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: s.topic(), Partitions: some(s.partition)}}})
}
