package kafkaclients

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// aclCase sends one kind of request as the user, in the given version.
type aclCase struct {
	key  kmsg.Key
	send func(u *userSession, version int16)
}

// aclCases must cover every advertised request. Reads come before the changes that Kafka applies
// after its reply, and before the ends of transactions, which take offsets only in Kafka.
var aclCases = []aclCase{
	fixedCase(kmsg.ApiVersionsRequest{ClientSoftwareName: "judge", ClientSoftwareVersion: "1"}),
	{kmsg.SASLHandshake, (*userSession).tryHandshake},
	{kmsg.SASLAuthenticate, func(u *userSession, version int16) { u.tryLogin(*u.account, version) }},
	fixedCase(kmsg.DescribeClusterRequest{IncludeClusterAuthorizedOperations: true, EndpointType: 1}),
	fixedCase(kmsg.DescribeClientQuotasRequest{}),
	fixedCase(kmsg.AlterClientQuotasRequest{ValidateOnly: true, Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: new("judge")}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1000}},
	}}}),

	{kmsg.Metadata, (*userSession).tryMetadata},
	{kmsg.DescribeTopicPartitions, (*userSession).tryDescribePartitions},
	{kmsg.DescribeConfigs, (*userSession).tryDescribeConfigs},
	fixedCase(kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{int8(kmsg.ConfigResourceTypeTopic), int8(kmsg.ConfigResourceTypeBroker)}}),
	{kmsg.DescribeLogDirs, (*userSession).tryDescribeLogDirs},
	fixedCase(kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: waitMillis}),
	{kmsg.AlterPartitionAssignments, func(u *userSession, version int16) { u.reassign(version, pick(u.session, allNames...), 0, nil) }},
	{kmsg.Produce, (*userSession).tryProduce},
	{kmsg.Fetch, (*userSession).tryFetch},
	{kmsg.ListOffsets, (*userSession).tryListOffsets},
	{kmsg.DescribeProducers, (*userSession).tryDescribeProducers},

	{kmsg.FindCoordinator, (*userSession).tryFindCoordinator},
	fixedCase(kmsg.ListGroupsRequest{}),
	{kmsg.DescribeGroups, func(u *userSession, version int16) {
		u.send(&kmsg.DescribeGroupsRequest{Version: version, Groups: u.someNames(), IncludeAuthorizedOperations: mostly(u.session, true, false)})
	}},
	{kmsg.ConsumerGroupDescribe, func(u *userSession, version int16) {
		u.send(&kmsg.ConsumerGroupDescribeRequest{Version: version, Groups: u.someNames(), IncludeAuthorizedOperations: mostly(u.session, true, false)})
	}},
	{kmsg.JoinGroup, (*userSession).tryJoin},
	{kmsg.SyncGroup, func(u *userSession, version int16) {
		u.send(&kmsg.SyncGroupRequest{Version: version, Group: u.oneName(), MemberID: "stranger", ProtocolType: new("consumer"), Protocol: new("range")})
	}},
	{kmsg.Heartbeat, func(u *userSession, version int16) {
		u.send(&kmsg.HeartbeatRequest{Version: version, Group: u.oneName(), MemberID: "stranger"})
	}},
	{kmsg.LeaveGroup, func(u *userSession, version int16) {
		u.send(&kmsg.LeaveGroupRequest{Version: version, Group: u.oneName(), MemberID: "stranger", Members: []kmsg.LeaveGroupRequestMember{{MemberID: "stranger"}}})
	}},
	{kmsg.OffsetCommit, func(u *userSession, version int16) { u.send(u.commitRequest(version, u.oneName(), u.someTopics())) }},
	{kmsg.OffsetDelete, (*userSession).tryDeleteOffsets},
	{kmsg.OffsetFetch, (*userSession).tryFetchOffsets},

	fixedCase(kmsg.ListTransactionsRequest{DurationFilterMillis: -1}),
	{kmsg.DescribeTransactions, func(u *userSession, version int16) {
		u.send(&kmsg.DescribeTransactionsRequest{Version: version, TransactionalIDs: u.someNames()})
	}},
	{kmsg.AddPartitionsToTxn, func(u *userSession, version int16) {
		u.send(partitionAddition(version, u.oneTransactor(), some(u.oneName)))
	}},
	{kmsg.AddOffsetsToTxn, func(u *userSession, version int16) {
		p := u.oneTransactor()
		u.send(&kmsg.AddOffsetsToTxnRequest{Version: version, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: u.oneName()})
	}},
	{kmsg.Produce, (*userSession).tryProduceInTransaction},
	{kmsg.TxnOffsetCommit, (*userSession).tryCommitInTransaction},
	{kmsg.EndTxn, (*userSession).tryEndTransaction},
	{kmsg.InitProducerID, (*userSession).tryInitProducer},

	{kmsg.ConsumerGroupHeartbeat, (*userSession).tryConsumerHeartbeat},
	{kmsg.DeleteGroups, func(u *userSession, version int16) {
		u.send(&kmsg.DeleteGroupsRequest{Version: version, Groups: some(u.oneName)})
	}},
	{kmsg.DeleteRecords, (*userSession).tryDeleteRecords},
	{kmsg.AlterConfigs, (*userSession).tryAlterConfigs},
	{kmsg.IncrementalAlterConfigs, (*userSession).tryAlterSomeConfigs},
	{kmsg.CreatePartitions, (*userSession).tryCreatePartitions},
	{kmsg.DeleteTopics, (*userSession).tryDeleteTopics},
	{kmsg.CreateTopics, (*userSession).tryCreateTopics},
	{kmsg.Metadata, (*userSession).tryFirstUse},

	{kmsg.DescribeACLs, func(u *userSession, version int16) { u.describeACLs(version, everyACL) }},
	{kmsg.CreateACLs, func(u *userSession, version int16) {
		u.send(&kmsg.CreateACLsRequest{Version: version, Creations: mapped(u.someNames(), bystanderACL)})
	}},
	{kmsg.DeleteACLs, func(u *userSession, version int16) {
		u.send(&kmsg.DeleteACLsRequest{Version: version, Filters: mapped(mapped(some(u.oneName), bystanderACL), filterFor)})
	}},
	{kmsg.DescribeUserSCRAMCredentials, func(u *userSession, version int16) {
		u.describeUsers(version, []string{judgedUser, "nobody"}[:u.IntN(3)]...)
	}},
	{kmsg.AlterUserSCRAMCredentials, func(u *userSession, version int16) {
		u.send(&kmsg.AlterUserSCRAMCredentialsRequest{
			Version:    version,
			Upsertions: []upsertion{u.upsertion(scramAccount{u.oneName(), "secret", mechanismSHA256}, 4096)},
			Deletions:  []credentialDeletion{{Name: u.oneName(), Mechanism: mechanismSHA256}},
		})
	}},
}

// fixedCase sends a copy of a request that names no resource.
func fixedCase[R any, P interface {
	*R
	kmsg.Request
}](template R) aclCase {
	return aclCase{kmsg.Key(P(&template).Key()), func(u *userSession, version int16) {
		req := P(new(template))
		req.SetVersion(version)
		u.send(req)
	}}
}

// bystanderACL does not change the rights of judgedUser.
func bystanderACL(topic string) binding {
	b := allowing(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, topic)
	b.Principal = "User:carol"
	return b
}

func (u *userSession) tryHandshake(version int16) {
	c, req := u.dial(), &kmsg.SASLHandshakeRequest{Version: version, Mechanism: u.account.client().Name()}
	resp, err := roundTrip(c, req)
	u.check(err)
	u.check(c.Close())
	u.record(req, resp)
}

func (u *userSession) tryFindCoordinator(version int16) {
	for kind := range int8(2) {
		u.send(&kmsg.FindCoordinatorRequest{Version: version, CoordinatorType: kind, CoordinatorKey: u.oneName(), CoordinatorKeys: u.someNames()})
	}
}

// tryJoin names an unknown member, so that a permitted request does not wait for a rebalance.
func (u *userSession) tryJoin(version int16) {
	req := u.joinRequest(version, "a", "range")
	req.Group, req.MemberID = u.prefix+pick(u.session, "a", "ab", "c"), "stranger"
	u.send(&req)
}

func (u *userSession) tryConsumerHeartbeat(version int16) {
	req := u.consumerJoin(fmt.Sprint("member-", len(u.transcript)), some(u.oneName)...)
	req.Version, req.Group = version, u.oneName()
	if u.send(req).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode == 0 {
		u.send(&kmsg.ConsumerGroupHeartbeatRequest{Version: version, Group: req.Group, MemberID: req.MemberID, MemberEpoch: -1, RebalanceTimeoutMillis: -1})
	}
}

func (u *userSession) commitRequest(version int16, group string, topics []string) *kmsg.OffsetCommitRequest {
	req := &kmsg.OffsetCommitRequest{Version: version, Group: group, Generation: -1, RetentionTimeMillis: -1}
	for _, name := range topics {
		partitions := []kmsg.OffsetCommitRequestTopicPartition{{Offset: u.Int64N(50), Timestamp: -1, LeaderEpoch: -1}}
		req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: name, TopicID: u.idOf(name), Partitions: partitions})
	}
	return req
}

func (u *userSession) tryDeleteOffsets(version int16) {
	req := &kmsg.OffsetDeleteRequest{Version: version, Group: u.oneName()}
	for _, name := range some(u.oneName) {
		req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: name, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}})
	}
	u.send(req)
}

func (u *userSession) tryFetchOffsets(version int16) {
	fetchFor := func(topics []string) {
		req, g := &kmsg.OffsetFetchRequest{Version: version, Group: u.oneName()}, kmsg.NewOffsetFetchRequestGroup()
		for _, name := range topics {
			req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: name, Partitions: []int32{0}})
			g.Topics = append(g.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: name, TopicID: u.idOf(name), Partitions: []int32{0}})
		}
		for _, g.Group = range u.someNames() {
			req.Groups = append(req.Groups, g)
		}
		u.send(req)
	}
	fetchFor(u.someTopics())
	if version >= 2 {
		fetchFor(nil) // all topics
	}
}

func partitionAddition(version int16, p transactor, topics []string) *kmsg.AddPartitionsToTxnRequest {
	req := &kmsg.AddPartitionsToTxnRequest{Version: version, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch}
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: name, Partitions: []int32{0}})
	}
	return req
}

// tryProduceInTransaction may repeat an earlier batch, which both brokers treat as a retry.
func (u *userSession) tryProduceInTransaction(version int16) {
	p, req := u.transactions[u.someOf(existingNames)[0]], u.produceRequest(version, u.someTopics())
	b := sequenced(p.id, 0, "in a transaction")
	b.Attributes, b.ProducerEpoch = transactionalBit, p.epoch
	for _, t := range req.Topics {
		t.Partitions[0].Records = encode(b)
	}
	req.TransactionID = mostly(u.session, &p.name, nil)
	u.sendProduce(req)
	u.reconnect() // Strandline closes the connection if a producer's first batch has a retriable error
}

func (u *userSession) tryCommitInTransaction(version int16) {
	p := u.oneTransactor()
	req := &kmsg.TxnOffsetCommitRequest{Version: version, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: u.oneName(), Generation: -1}
	for _, name := range u.someTopics() {
		partitions := []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: u.Int64N(50), LeaderEpoch: -1}}
		req.Topics = append(req.Topics, kmsg.TxnOffsetCommitRequestTopic{Topic: name, Partitions: partitions})
	}
	u.send(req)
}

func (u *userSession) tryEndTransaction(version int16) {
	p := u.oneTransactor()
	u.send(&kmsg.EndTxnRequest{Version: version, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: u.coin()})
	u.asSuperuser(func() { u.transaction(p.name) })
}

func (u *userSession) tryInitProducer(version int16) {
	u.send(&kmsg.InitProducerIDRequest{Version: version, ProducerID: -1, ProducerEpoch: -1})
	u.initialise(version, transactor{name: u.oneName(), id: -1, epoch: -1}, mostly[int32](u.session, transactionMillis, 0))
}
