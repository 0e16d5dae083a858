package kafkaclients

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func metadataByName(version int16, topics []string) *kmsg.MetadataRequest {
	return &kmsg.MetadataRequest{
		Version: version, IncludeClusterAuthorizedOperations: true, IncludeTopicAuthorizedOperations: true,
		Topics: mapped(topics, func(name string) kmsg.MetadataRequestTopic { return kmsg.MetadataRequestTopic{Topic: &name} }),
	}
}

func (u *userSession) tryMetadata(version int16) {
	u.send(metadataByName(version, nil))
	if version < 4 { // these always create missing topics
		u.send(metadataByName(version, u.someOf(existingNames)))
		return
	}
	u.send(metadataByName(version, u.someTopics()))
	if version >= 12 {
		req := metadataByName(version, nil)
		for _, name := range u.someNames() {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{TopicID: u.idOf(name)})
		}
		u.send(req)
	}
}

// tryFirstUse takes a new name each time, because Kafka creates the topic after its reply.
func (u *userSession) tryFirstUse(version int16) {
	req := metadataByName(version, []string{fmt.Sprint(u.oneName(), len(u.transcript)), u.prefix + "a, not valid"})
	req.AllowAutoTopicCreation, u.when = true, "A topic's first use"
	u.send(req)
}

func (u *userSession) tryDescribePartitions(version int16) {
	req := &kmsg.DescribeTopicPartitionsRequest{Version: version, ResponsePartitionLimit: 2000}
	u.send(req)
	for _, name := range u.someTopics() {
		req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: name})
	}
	req.ResponsePartitionLimit = pick[int32](u.session, 1, 2000)
	u.send(req)
}

func configDescription(version int16, topics []string) *kmsg.DescribeConfigsRequest {
	return &kmsg.DescribeConfigsRequest{Version: version, Resources: mapped(topics, func(name string) kmsg.DescribeConfigsRequestResource {
		return kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: []string{"flush.ms", "segment.jitter.ms"}}
	})}
}

func (u *userSession) tryDescribeConfigs(version int16) {
	req := configDescription(version, u.someTopics())
	req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: pick(u.session, "", fmt.Sprint(u.broker.id)), ConfigNames: []string{"num.partitions"},
	})
	u.send(req)
	u.send(&kmsg.DescribeConfigsRequest{Version: version, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: u.oneName(), ConfigNames: []string{"unheard.of"}},
		{ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: fmt.Sprint(u.broker.id), ConfigNames: []string{"unheard.of"}},
	}})
}

func (u *userSession) tryAlterConfigs(version int16) {
	change := func(kind kmsg.ConfigResourceType, resource, name, text string) kmsg.AlterConfigsRequestResource {
		return kmsg.AlterConfigsRequestResource{ResourceType: kind, ResourceName: resource, Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: name, Value: &text}}}
	}
	req := &kmsg.AlterConfigsRequest{Version: version, ValidateOnly: u.coin()}
	for _, name := range u.someTopics() {
		req.Resources = append(req.Resources, change(kmsg.ConfigResourceTypeTopic, name, "flush.ms", mostly(u.session, "900000", "soon")))
	}
	if req.ValidateOnly {
		req.Resources = append(req.Resources, change(kmsg.ConfigResourceTypeBroker, "", "min.insync.replicas", "1"))
	}
	u.send(req)
}

func (u *userSession) tryAlterSomeConfigs(version int16) {
	type resource = kmsg.IncrementalAlterConfigsRequestResource
	change := func(kind kmsg.ConfigResourceType, of, name, text string) resource {
		return resource{ResourceType: kind, ResourceName: of, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &text}}}
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Version: version, ValidateOnly: u.coin()}
	for _, name := range u.someTopics() {
		req.Resources = append(req.Resources, change(kmsg.ConfigResourceTypeTopic, name, "segment.jitter.ms", mostly(u.session, "5", "soon")))
	}
	if req.ValidateOnly {
		req.Resources = append(req.Resources, change(kmsg.ConfigResourceTypeBroker, "", "message.max.bytes", "10000"))
	}
	u.send(req)

	u.when = "Changing a broker's or a group's config"
	u.send(&kmsg.IncrementalAlterConfigsRequest{Version: version, ValidateOnly: true, Resources: []resource{
		change(kmsg.ConfigResourceTypeBroker, fmt.Sprint(u.broker.id), "message.max.bytes", "10000"),
		change(kmsg.ConfigResourceTypeGroupConfig, u.oneName(), "consumer.heartbeat.interval.ms", "10000"),
	}})
}

func (u *userSession) tryDescribeLogDirs(version int16) {
	u.send(&kmsg.DescribeLogDirsRequest{Version: version, Topics: mapped(u.someNames(), func(name string) kmsg.DescribeLogDirsRequestTopic {
		return kmsg.DescribeLogDirsRequestTopic{Topic: name, Partitions: []int32{0}}
	})})
}

// produceRequest uses version 3 in place of the older ones, which neither broker serves.
func (u *userSession) produceRequest(version int16, topics []string) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Version: max(version, 3), Acks: -1, Topics: mapped(topics, func(name string) kmsg.ProduceRequestTopic {
		return kmsg.ProduceRequestTopic{Topic: name, TopicID: u.idOf(name), Partitions: []kmsg.ProduceRequestTopicPartition{{Records: encode(single("v"))}}}
	})}
}

func (u *userSession) tryProduce(version int16) {
	req := u.produceRequest(version, u.someTopics())
	req.Topics[0].Partitions[0].Partition = u.onePartition()
	u.sendProduce(req)
}

// onePartition is now and then a missing one.
func (u *userSession) onePartition() int32 { return mostly[int32](u.session, 0, 9) }

func (u *userSession) fetchRequest(version int16, topics ...string) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version = version
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: name, TopicID: u.idOf(name), Partitions: []kmsg.FetchRequestTopicPartition{fetchFrom(0, 0)}})
	}
	return req
}

func (u *userSession) tryFetch(version int16) {
	req := u.fetchRequest(version, u.someTopics()...)
	req.Topics[0].Partitions[0].Partition = u.onePartition()
	u.repeat("a fetch that is not cut short", func() bool { return reachesEnds(req, u.send(req).(*kmsg.FetchResponse)) })
}

func (u *userSession) tryListOffsets(version int16) {
	u.send(&kmsg.ListOffsetsRequest{Version: version, ReplicaID: -1, TimeoutMillis: waitMillis, Topics: mapped(u.someTopics(), func(name string) kmsg.ListOffsetsRequestTopic {
		return listOne(version, name, u.onePartition(), -1).Topics[0]
	})})
}

func (u *userSession) tryDescribeProducers(version int16) {
	u.send(&kmsg.DescribeProducersRequest{Version: version, Topics: mapped(u.someTopics(), func(name string) kmsg.DescribeProducersRequestTopic {
		return producersOf(name, u.onePartition()).Topics[0]
	})})
}

func (u *userSession) tryDeleteRecords(version int16) {
	u.send(&kmsg.DeleteRecordsRequest{Version: version, TimeoutMillis: waitMillis, Topics: mapped(u.someTopics(), func(name string) kmsg.DeleteRecordsRequestTopic {
		return kmsg.DeleteRecordsRequestTopic{Topic: name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: u.onePartition(), Offset: 1}}}
	})})
}

func (u *userSession) tryCreatePartitions(version int16) {
	req := &kmsg.CreatePartitionsRequest{Version: version, TimeoutMillis: waitMillis, ValidateOnly: u.coin()}
	for _, name := range u.someTopics() {
		req.Topics = append(req.Topics, kmsg.CreatePartitionsRequestTopic{Topic: name, Count: mostly[int32](u.session, 2, 0)})
	}
	u.send(req)
}

func (u *userSession) tryDeleteTopics(version int16) {
	req := &kmsg.DeleteTopicsRequest{Version: version, TimeoutMillis: waitMillis, TopicNames: some(u.oneName)}
	for _, name := range u.someTopics() {
		req.Topics = append(req.Topics, pick(u.session, kmsg.DeleteTopicsRequestTopic{Topic: &name}, kmsg.DeleteTopicsRequestTopic{TopicID: u.idOf(name)}))
	}
	u.send(req)
}

func topicCreation(version int16, topics []string) *kmsg.CreateTopicsRequest {
	return &kmsg.CreateTopicsRequest{Version: version, TimeoutMillis: waitMillis, Topics: mapped(topics, func(name string) kmsg.CreateTopicsRequestTopic {
		return kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: 1}
	})}
}

func (u *userSession) tryCreateTopics(version int16) {
	req := topicCreation(version, u.someTopics())
	req.ValidateOnly = u.coin()
	req.Topics[0].NumPartitions = mostly[int32](u.session, 2, 0)
	req.Topics[0].Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "flush.ms", Value: new(mostly(u.session, "800000", "soon"))}}
	u.send(req)
}
