package kafka

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// requestFrom returns a request with its default values, and the fields of a JSON object.
func requestFrom(key kmsg.Key, fields string) kmsg.Request {
	req := key.Request()
	must(0, json.Unmarshal([]byte("{"+fields+"}"), req))
	return req
}

// sampleRequest names the topic t, the group g and the transactional ID x.
type sampleRequest struct {
	kmsg.Request
	allowed int16 // its code if the principal has the rights
}

const (
	sampleJoin       = `"Version":1,"Group":"g","MemberID":"m","RebalanceTimeoutMillis":60000,"SubscribedTopicNames":["t"],"Topics":[]`
	sampleProducer   = `"TransactionalID":"x","TransactionTimeoutMillis":60000`
	samplePartitions = `"Topics":[{"Topic":"t","Partitions":[{}]}]`
	sampleIndexes    = `"Topics":[{"Topic":"t","Partitions":[0]}]`
	sampleConfigs    = `"Resources":[{"ResourceType":"TOPIC","ResourceName":"t"}]`
)

// sampleRequests is in an order in which no request removes what a later one needs.
func sampleRequests() []sampleRequest {
	return []sampleRequest{
		{produceOf("t", -1, valueBatch("v")), codeNone},
		{fetchOf("t", 0, 0), codeNone},
		{requestFrom(kmsg.ListOffsets, `"Version":1,`+samplePartitions), codeNone},
		{requestFrom(kmsg.Metadata, `"Topics":[{"Topic":"t"}]`), codeNone},
		{requestFrom(kmsg.DescribeTopicPartitions, `"Topics":[{"Topic":"t"}]`), codeNone},
		{requestFrom(kmsg.DescribeCluster, ``), codeNone},
		{requestFrom(kmsg.ApiVersions, ``), codeNone},
		{requestFrom(kmsg.CreatePartitions, `"Topics":[{"Topic":"t","Count":2}]`), codeNone},
		{requestFrom(kmsg.DeleteRecords, `"Topics":[{"Topic":"t","Partitions":[{"Offset":1}]}]`), codeNone},
		{requestFrom(kmsg.DescribeProducers, sampleIndexes), codeNone},
		{requestFrom(kmsg.AlterPartitionAssignments, `"Topics":[{"Topic":"t","Partitions":[{"Replicas":[1,2]}]}]`), codeNone},
		{requestFrom(kmsg.ListPartitionReassignments, ``), codeNone},

		{requestFrom(kmsg.DescribeACLs, `"ResourceType":"ANY","Operation":"ANY","PermissionType":"ANY"`), codeNone},
		{creationOf(sitetest.Allow(acl.Read, acl.Topic, "other")), codeNone},
		{deletionOfAllACLs(), codeNone},
		{requestFrom(kmsg.DescribeUserSCRAMCredentials, ``), codeNone},
		{upsertOf("bob"), codeNone},
		{requestFrom(kmsg.DescribeClientQuotas, ``), codeNone},
		{requestFrom(kmsg.AlterClientQuotas, `"Entries":[{}]`), codeInvalidRequest},

		{requestFrom(kmsg.DescribeConfigs, sampleConfigs), codeNone},
		{requestFrom(kmsg.IncrementalAlterConfigs, sampleConfigs), codeNone},
		{requestFrom(kmsg.AlterConfigs, sampleConfigs), codeNone},
		{requestFrom(kmsg.ListConfigResources, `"Version":1`), codeNone},
		{requestFrom(kmsg.DescribeLogDirs, `"Version":4`), codeNone},

		{requestFrom(kmsg.FindCoordinator, `"CoordinatorKey":"g"`), codeNone},
		{requestFrom(kmsg.OffsetCommit, `"Version":8,"Group":"g",`+samplePartitions), codeNone},
		{requestFrom(kmsg.OffsetFetch, `"Version":7,"Group":"g",`+sampleIndexes), codeNone},
		{requestFrom(kmsg.ListGroups, ``), codeNone},
		{requestFrom(kmsg.DescribeGroups, `"Groups":["g"]`), codeNone},
		{requestFrom(kmsg.OffsetDelete, `"Group":"g",`+samplePartitions), codeNone},
		{requestFrom(kmsg.DeleteGroups, `"Groups":["g"]`), codeNone},
		{requestFrom(kmsg.JoinGroup, `"Group":"g","MemberID":"m","SessionTimeoutMillis":10000`), codeUnknownMemberID},
		{requestFrom(kmsg.SyncGroup, `"Group":"g"`), codeUnknownMemberID},
		{requestFrom(kmsg.Heartbeat, `"Group":"g"`), codeUnknownMemberID},
		{requestFrom(kmsg.LeaveGroup, `"Group":"g"`), codeUnknownMemberID},
		{requestFrom(kmsg.ConsumerGroupHeartbeat, sampleJoin), codeNone},
		{requestFrom(kmsg.ConsumerGroupDescribe, `"Groups":["g"]`), codeNone},

		{requestFrom(kmsg.InitProducerID, sampleProducer), codeNone},
		{requestFrom(kmsg.AddPartitionsToTxn, `"TransactionalID":"x",`+sampleIndexes), codeNone},
		{requestFrom(kmsg.AddOffsetsToTxn, `"TransactionalID":"x","Group":"g"`), codeNone},
		{requestFrom(kmsg.TxnOffsetCommit, `"TransactionalID":"x","Group":"g",`+samplePartitions), codeNone},
		{requestFrom(kmsg.EndTxn, `"TransactionalID":"x","Commit":true`), codeNone},
		{requestFrom(kmsg.DescribeTransactions, `"TransactionalIDs":["x"]`), codeNone},
		{requestFrom(kmsg.ListTransactions, ``), codeNone},

		{requestFrom(kmsg.DeleteTopics, `"TopicNames":["t"]`), codeNone},
		{requestFrom(kmsg.CreateTopics, `"Topics":[{"Topic":"t","NumPartitions":1}]`), codeNone},
	}
}

var sampleResources = map[acl.ResourceType]struct {
	name    string
	refusal int16
}{
	acl.Topic:           {"t", codeTopicAuthorizationFailed},
	acl.Group:           {"g", codeGroupAuthorizationFailed},
	acl.Cluster:         {acl.ClusterName, codeClusterAuthorizationFailed},
	acl.TransactionalID: {"x", codeTransactionalIDAuthorizationFailed},
}

func allowing(rights ...right) (all []acl.Binding) {
	for _, r := range rights {
		all = append(all, sitetest.Allow(r.operation, r.on, sampleResources[r.on].name))
	}
	return all
}

// allowingAllBut allows every other operation on a right's resource.
func allowingAllBut(r right) []acl.Binding {
	all := allowing(r, right{acl.All, r.on})
	all[0].Permission = acl.Deny
	return all
}

func mentions(resp kmsg.Response, name string) bool {
	return strings.Contains(string(must(json.Marshal(resp))), `"`+name+`"`)
}

func TestEveryRequestDeclaresItsNeeds(t *testing.T) {
	t.Parallel()
	samples := sampleRequests()
	for _, a := range table() {
		if len(a.requires.rights) == 0 && !a.requires.public {
			t.Errorf("%s declares nothing; add its needs to the table", a.key.Name())
		}
		isLogin := a.key == kmsg.SASLHandshake || a.key == kmsg.SASLAuthenticate // startACLServer sends these
		if !isLogin && !slices.ContainsFunc(samples, func(s sampleRequest) bool { return s.Key() == int16(a.key) }) {
			t.Errorf("add %s to sampleRequests", a.key.Name())
		}
	}
}

func TestEveryRequestNeedsWhatItDeclares(t *testing.T) {
	t.Parallel()
	s, producer := startACLServer(t), []byte("{}")
	for _, sample := range sampleRequests() {
		req, declared := sample.Request, s.apis[kmsg.Key(sample.Key())].requires
		must(0, json.Unmarshal(producer, req))
		for i, missing := range declared.rights {
			s.setACLs(append(allowing(declared.rights[:i]...), allowingAllBut(missing)...)...)
			what, resource := fmt.Sprint("without ", missing.operation, " on the ", missing.on), sampleResources[missing.on]
			if !declared.filters {
				s.alice.wantOnlyCode(what, req, resource.refusal)
			} else if mentions(s.alice.wantOnlyCode(what, req, codeNone), resource.name) {
				t.Errorf("%T lists a resource %s", req, what)
			}
		}
		s.setACLs(allowing(declared.rights...)...)
		resp := s.alice.wantOnlyCode("with its rights", req, sample.allowed)
		if declared.filters && !mentions(resp, sampleResources[declared.rights[0].on].name) {
			t.Errorf("%T omits an allowed resource", req)
		}
		if id, ok := resp.(*kmsg.InitProducerIDResponse); ok {
			producer = fmt.Appendf(nil, `{"ProducerID":%d,"ProducerEpoch":%d}`, id.ProducerID, id.ProducerEpoch)
		}
	}
}

func TestOtherFormsOfRequestsFollowACLs(t *testing.T) {
	t.Parallel()
	s := startACLServer(t)
	s.root.succeed(requestFrom(kmsg.OffsetCommit, `"Version":8,"Group":"g",`+samplePartitions))
	byID := fmt.Sprintf(`"Topics":[{"TopicID":%s}]`, must(json.Marshal(s.root.metadata(12, false, "t").Topics[0].TopicID)))
	const (
		refused    = codeTopicAuthorizationFailed
		allOffsets = `"Version":7,"Group":"g"`
		deletion   = `"TopicNames":["t"]`
		creation   = `"Version":7,"ValidateOnly":true,"Topics":[{"Topic":"t","NumPartitions":1}]`
		firstUse   = `"Version":9,"AllowAutoTopicCreation":true,"Topics":[{"Topic":"t"}]`
	)
	describe := topicRight(acl.Describe)
	for _, c := range []struct {
		what         string
		key          kmsg.Key
		fields       string
		acls         []acl.Binding
		code         int16
		shows, hides string
	}{
		{what: "of all topics", key: kmsg.Metadata, hides: "t"},
		{what: "by ID", key: kmsg.Metadata, fields: `"Version":12,` + byID, code: refused, hides: "t"},
		{what: "of a hidden topic", key: kmsg.OffsetFetch, fields: allOffsets, acls: allowing(groupRight(acl.Read)), hides: "t"},
		{what: "of a visible topic", key: kmsg.OffsetFetch, fields: allOffsets, acls: allowing(groupRight(acl.Read), describe), shows: "t"},
		{what: "for the cluster", key: kmsg.ListGroups, acls: allowing(clusterRight(acl.Describe)), shows: "g"},
		{what: "for the cluster", key: kmsg.DescribeLogDirs, acls: allowing(clusterRight(acl.Describe)), shows: "t"},
		{what: "of the cluster", key: kmsg.DescribeConfigs, fields: `"Resources":[{"ResourceType":"BROKER"}]`, code: codeClusterAuthorizationFailed},
		{what: "of the cluster", key: kmsg.AlterConfigs, fields: `"Resources":[{"ResourceType":"BROKER"}]`, code: codeClusterAuthorizationFailed},
		{what: "without Write", key: kmsg.InitProducerID, acls: allowingAllBut(topicRight(acl.Write)), code: codeClusterAuthorizationFailed},
		{what: "with any topic", key: kmsg.InitProducerID, acls: allowing(topicRight(acl.Write))},
		{what: "for the cluster", key: kmsg.InitProducerID, acls: allowing(clusterRight(acl.IdempotentWrite))},
		{what: "by a hidden ID", key: kmsg.DeleteTopics, fields: `"Version":6,` + byID, code: refused, hides: "t"},
		{what: "by a visible ID", key: kmsg.DeleteTopics, fields: `"Version":6,` + byID, acls: allowing(describe), code: refused, shows: "t"},
		{what: "by a hidden name", key: kmsg.DeleteTopics, fields: deletion, acls: allowingAllBut(describe), code: refused},
		{what: "for the cluster", key: kmsg.DeleteTopics, fields: deletion, acls: allowing(clusterRight(acl.Delete))},
		{what: "of a hidden missing topic", key: kmsg.DeleteTopics, fields: deletion, code: refused},
		{what: "of a visible missing topic", key: kmsg.DeleteTopics, fields: deletion, acls: allowing(describe), code: codeUnknownTopicOrPartition},
		{what: "without DescribeConfigs", key: kmsg.CreateTopics, fields: creation, acls: allowing(clusterRight(acl.Create)), hides: "retention.ms"},
		{what: "with DescribeConfigs", key: kmsg.CreateTopics, fields: creation, acls: allowing(topicRight(acl.All)), shows: "retention.ms"},
		{what: "without Create", key: kmsg.Metadata, fields: firstUse, acls: allowing(describe), code: refused},
		{what: "without Describe", key: kmsg.Metadata, fields: firstUse, acls: allowing(topicRight(acl.Create)), code: refused},
		{what: "on first use", key: kmsg.Metadata, fields: firstUse, acls: allowing(describe, topicRight(acl.Create))},
	} {
		s.setACLs(c.acls...)
		resp := s.alice.wantOnlyCode(c.what, requestFrom(c.key, c.fields), c.code)
		if c.shows != "" && !mentions(resp, c.shows) || c.hides != "" && mentions(resp, c.hides) {
			t.Errorf("%s %s: %s", c.key.Name(), c.what, must(json.Marshal(resp)))
		}
	}
}

func TestAuthorizedOperationsOfAPrincipal(t *testing.T) {
	t.Parallel()
	s := startACLServer(t)
	s.setACLs(allowing(topicRight(acl.Write), groupRight(acl.All), clusterRight(acl.Create))...)
	m := roundTrip[*kmsg.MetadataResponse](s.alice, &kmsg.MetadataRequest{
		Version: 9, IncludeClusterAuthorizedOperations: true, IncludeTopicAuthorizedOperations: true,
		Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}, {Topic: new("hidden")}},
	})
	g := roundTrip[*kmsg.DescribeGroupsResponse](s.alice, &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{"g"}, IncludeAuthorizedOperations: true})
	got := []int32{m.AuthorizedOperations, m.Topics[0].AuthorizedOperations, m.Topics[1].AuthorizedOperations, g.Groups[0].AuthorizedOperations}
	if want := []int32{0, int32(opWrite | opDescribe), notReported, int32(groupACLOperations)}; !slices.Equal(got, want) {
		t.Errorf("got the operations %#x, want %#x", got, want)
	}
}

func TestRevokedFetchDropsItsRecords(t *testing.T) {
	t.Parallel()
	s := startACLServer(t)
	s.setACLs(allowing(topicRight(acl.Read))...)
	req := fetchOf("t", 0, time.Hour)
	req.MinBytes = 10_000
	s.alice.send(req)
	for range 3 {
		s.root.succeed(produceOf("t", -1, valueBatch("v")))
	}
	s.setACLs()
	if got := receive[*kmsg.FetchResponse](s.alice, req).Topics[0].Partitions[0]; got.ErrorCode != codeTopicAuthorizationFailed || len(got.RecordBatches) > 0 {
		t.Errorf("got %+v", got)
	}
}
