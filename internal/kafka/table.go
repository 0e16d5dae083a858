package kafka

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/server/access"
)

// call is one request in flight. Handlers are its methods.
type call struct {
	session  *broker.Session
	clientID string
	conn     *conn
	account  *access.Account
	held     reservation // released after the response is written
	charged  int64       // see charge
	// batches and frame are the pooled buffers of a large fetch, or nil.
	batches, frame []byte
	splices        splices
	borrower       topics.Borrower
}

func (c *call) release() {
	c.conn.server.buffers.put(c.batches)
	c.conn.server.buffers.put(c.frame)
	c.batches, c.frame = nil, nil
	c.borrower.Release()
	c.held.release()
}

// api is a request that the listener serves and advertises.
type api struct {
	key        kmsg.Key
	minVersion int16
	maxVersion int16
	requires   requirement
	handle     func(*call, context.Context, kmsg.Request) kmsg.Response
}

// table lists what ApiVersions advertises, and what each request needs of a principal.
func table() []api {
	return []api{
		// enqueueProduce refuses versions below 3. Older librdkafka compresses only if 0 is advertised.
		api{key: kmsg.Produce, minVersion: 0, maxVersion: 13}.needs(topicRight(acl.Write)),
		serve(4, 18, (*call).fetch).needs(topicRight(acl.Read)),
		serve(0, 11, (*call).listOffsets).needs(topicRight(acl.Describe)),
		serve(0, 13, (*call).metadata).needs(topicRight(acl.Describe)),
		serve(0, 2, (*call).describeCluster).public(),
		serve(0, 1, (*call).saslHandshake).public(),
		serve(0, 4, (*call).apiVersions).public(),
		serve(0, 7, (*call).createTopics).needs(topicRight(acl.Create)),
		serve(0, 6, (*call).deleteTopics).needs(topicRight(acl.Delete)),
		serve(0, 2, (*call).deleteRecords).needs(topicRight(acl.Delete)),
		serve(0, 5, (*call).initProducerID).needs(transactionRight(acl.Write)),
		serve(0, 2, (*call).saslAuthenticate).public(),
		serve(0, 3, (*call).createPartitions).needs(topicRight(acl.Alter)),
		serve(0, 0, (*call).describeProducers).needs(topicRight(acl.Read)),
		serve(0, 0, (*call).describeTopicPartitions).needs(topicRight(acl.Describe)),
		serve(0, 1, (*call).alterReassignments).needs(clusterRight(acl.Alter)),
		serve(0, 0, (*call).listReassignments).needs(clusterRight(acl.Describe)),

		// Users and ACLs.
		serve(0, 3, (*call).describeACLs).needs(clusterRight(acl.Describe)),
		serve(0, 3, (*call).createACLs).needs(clusterRight(acl.Alter)),
		serve(0, 3, (*call).deleteACLs).needs(clusterRight(acl.Alter)),
		serve(0, 0, (*call).describeCredentials).needs(clusterRight(acl.Describe)),
		serve(0, 0, (*call).alterCredentials).needs(clusterRight(acl.Alter)),

		// Always refused.
		serve(0, 1, (*call).describeQuotas).needs(clusterRight(acl.DescribeConfigs)),
		serve(0, 1, (*call).alterQuotas).needs(clusterRight(acl.AlterConfigs)),

		// Configs.
		serve(0, 4, (*call).describeConfigs).needs(topicRight(acl.DescribeConfigs)),
		serve(0, 1, (*call).incrementalAlterConfigs).needs(topicRight(acl.AlterConfigs)),
		serve(0, 2, (*call).alterConfigs).needs(topicRight(acl.AlterConfigs)),
		serve(0, 1, (*call).listConfigResources).needs(clusterRight(acl.DescribeConfigs)),
		serve(0, 5, (*call).describeLogDirs).needs(clusterRight(acl.Describe)),

		// Groups.
		serve(1, 10, (*call).offsetCommit).needs(groupRight(acl.Read), topicRight(acl.Read)),
		serve(1, 10, (*call).offsetFetch).needs(groupRight(acl.Describe), topicRight(acl.Describe)),
		serve(0, 6, (*call).findCoordinator).needs(groupRight(acl.Describe)),
		serve(0, 9, (*call).joinGroup).needs(groupRight(acl.Read)),
		serve(0, 4, (*call).heartbeat).needs(groupRight(acl.Read)),
		serve(0, 5, (*call).leaveGroup).needs(groupRight(acl.Read)),
		serve(0, 5, (*call).syncGroup).needs(groupRight(acl.Read)),
		serve(0, 6, (*call).describeGroups).needs(groupRight(acl.Describe)),
		serve(0, 5, (*call).listGroups).filtersBy(groupRight(acl.Describe)),
		serve(0, 2, (*call).deleteGroups).needs(groupRight(acl.Delete)),
		serve(0, 0, (*call).offsetDelete).needs(groupRight(acl.Delete), topicRight(acl.Read)),
		serve(0, 1, (*call).consumerGroupHeartbeat).needs(groupRight(acl.Read), topicRight(acl.Describe)),
		serve(0, 1, (*call).consumerGroupDescribe).needs(groupRight(acl.Describe), topicRight(acl.Describe)),

		// Transactions. Later versions are for brokers, or need transaction version 2 (KIP-890).
		serve(0, 3, (*call).addPartitionsToTxn).needs(transactionRight(acl.Write), topicRight(acl.Write)),
		serve(0, 4, (*call).addOffsetsToTxn).needs(transactionRight(acl.Write), groupRight(acl.Read)),
		serve(0, 4, (*call).txnOffsetCommit).needs(transactionRight(acl.Write), groupRight(acl.Read), topicRight(acl.Read)),
		serve(0, 4, (*call).endTxn).needs(transactionRight(acl.Write)),
		serve(0, 0, (*call).describeTransactions).needs(transactionRight(acl.Describe)),
		serve(0, 2, (*call).listTransactions).filtersBy(transactionRight(acl.Describe)),
	}
}

const (
	// defaultTimeout limits the work for a request that has no timeout. It is the clients' default.
	defaultTimeout = 30 * time.Second
	maxTimeout     = 5 * time.Minute
)

func requestTimeout(millis int32) time.Duration {
	if millis <= 0 {
		return defaultTimeout
	}
	return min(time.Duration(millis)*time.Millisecond, maxTimeout)
}

// serve declares a request. Its handler always returns a response, with any error as a code in it
// (see errorCode), and need not set the version. It may block until ctx ends (see contextOf), and the
// response is then still sent. The cause is broker.ErrStopping when shutdown begins.
// Byte slices in the request belong to the handler, and keep the whole request in memory.
func serve[Req kmsg.Request, Resp kmsg.Response](minVersion, maxVersion int16, handle func(*call, context.Context, Req) Resp) api {
	var req Req
	return api{kmsg.Key(req.Key()), minVersion, maxVersion, requirement{}, func(c *call, ctx context.Context, r kmsg.Request) kmsg.Response {
		return handle(c, ctx, r.(Req)) //nolint:errcheck // decoded by this key
	}}
}

// distinct drops repeated keys, so that repeating a name in a request cannot multiply the response.
func distinct[T any, K comparable](items []T, key func(T) K) []T {
	seen := map[K]bool{}
	return slices.DeleteFunc(items, func(item T) (repeated bool) {
		repeated, seen[key(item)] = seen[key(item)], true
		return repeated
	})
}

func itself[T any](v T) T { return v }

func (c *call) apiVersions(context.Context, *kmsg.ApiVersionsRequest) *kmsg.ApiVersionsResponse {
	return c.conn.server.advertisedAPIs()
}

func (s *Server) advertisedAPIs() *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	for _, key := range slices.Sorted(maps.Keys(s.apis)) {
		a := s.apis[key]
		resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: int16(key), MinVersion: a.minVersion, MaxVersion: a.maxVersion})
	}
	return resp
}

// unsupportedAPIVersions is the response to a newer client. It has version 0, which all can parse.
func (s *Server) unsupportedAPIVersions() *kmsg.ApiVersionsResponse {
	resp := s.advertisedAPIs()
	resp.ErrorCode = codeUnsupportedVersion
	return resp
}
