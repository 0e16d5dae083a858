package kafka

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/transactions"
	"github.com/strandline/strandline/internal/server/access"
)

func (c *testClient) initTransactions(id string) (txn.Identity, int16) {
	c.t.Helper()
	resp := roundTrip[*kmsg.InitProducerIDResponse](c, &kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 3_600_000})
	return txn.Identity{ID: id, ProducerID: resp.ProducerID, Epoch: resp.ProducerEpoch}, resp.ErrorCode
}

func (c *testClient) addGroup(p txn.Identity, group string) int16 {
	c.t.Helper()
	return roundTrip[*kmsg.AddOffsetsToTxnResponse](c, &kmsg.AddOffsetsToTxnRequest{TransactionalID: p.ID, ProducerID: p.ProducerID, ProducerEpoch: p.Epoch, Group: group}).ErrorCode
}

func commitOf(p txn.Identity) *kmsg.EndTxnRequest {
	return &kmsg.EndTxnRequest{Version: 3, TransactionalID: p.ID, ProducerID: p.ProducerID, ProducerEpoch: p.Epoch, Commit: true}
}

func TestOffsetsAreUnstableUntilTheCommit(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{})
	older := s.dial(t)
	older.createTopic("t")
	c := s.dial(t)
	p, code := c.initTransactions("tx")
	wantGroupCode(t, "initialising", code, codeNone)
	wantGroupCode(t, "adding the group", c.addGroup(p, "g"), codeNone)
	sent := roundTrip[*kmsg.TxnOffsetCommitResponse](c, &kmsg.TxnOffsetCommitRequest{
		TransactionalID: p.ID, ProducerID: p.ProducerID, Group: "g",
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 7}}}},
	})
	wantGroupCode(t, "sending the offset", sent.Topics[0].Partitions[0].ErrorCode, codeNone)
	want := func(stable bool, offset int64, code int16) {
		t.Helper()
		req := &kmsg.OffsetFetchRequest{Version: 7, Group: "g", RequireStable: stable, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
		if got := roundTrip[*kmsg.OffsetFetchResponse](c, req).Topics[0].Partitions[0]; got.Offset != offset || got.ErrorCode != code || got.LeaderEpoch != -1 {
			t.Errorf("got %+v, want offset %d and code %d", got, offset, code)
		}
	}
	older.send(commitOf(p)) // it could be an earlier transaction's
	older.wantClosed()
	want(false, -1, codeNone)
	want(true, -1, codeUnstableOffsetCommit)
	wantGroupCode(t, "committing", roundTrip[*kmsg.EndTxnResponse](s.dial(t), commitOf(p)).ErrorCode, codeNone)
	want(true, 7, codeNone)
}

func TestTransactionsOfALimitedToken(t *testing.T) {
	t.Parallel()
	admin, unlimited := newToken("admin", "append,read")
	token, limited := newToken("team", "append,read")
	limited.Streams, limited.Cursors = []string{"topics/own"}, []string{"own"}
	tokens, _ := openTokens(t, unlimited, limited)
	s := startServer(t, testOptions{tokens: tokens, Options: Options{AuthTimeout: patience}})
	foreign, code := s.dialAs(t, admin).initTransactions("foreign")
	wantGroupCode(t, "an unlimited token", code, codeNone)
	c := s.dialAs(t, token)
	c.createTopic("own")
	_, code = c.initTransactions(foreign.ID)
	for request, code := range map[string]int16{
		"InitProducerId":       code,
		"FindCoordinator":      roundTrip[*kmsg.FindCoordinatorResponse](c, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: 1, CoordinatorKey: foreign.ID}).ErrorCode,
		"AddOffsetsToTxn":      c.addGroup(foreign, "own"),
		"EndTxn":               roundTrip[*kmsg.EndTxnResponse](c, commitOf(foreign)).ErrorCode,
		"DescribeTransactions": roundTrip[*kmsg.DescribeTransactionsResponse](c, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{foreign.ID}}).TransactionStates[0].ErrorCode,
	} {
		wantGroupCode(t, request, code, codeTransactionalIDAuthorizationFailed)
	}
	p, _ := c.initTransactions("own")
	wantGroupCode(t, "another team's group", c.addGroup(p, "foreign"), codeGroupAuthorizationFailed)
	added := roundTrip[*kmsg.AddPartitionsToTxnResponse](c, &kmsg.AddPartitionsToTxnRequest{
		TransactionalID: p.ID, ProducerID: p.ProducerID,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "own", Partitions: []int32{0}}, {Topic: "foreign", Partitions: []int32{0}}},
	})
	wantGroupCode(t, "its topic", added.Topics[0].Partitions[0].ErrorCode, codeOperationNotAttempted)
	wantGroupCode(t, "another team's topic", added.Topics[1].Partitions[0].ErrorCode, codeTopicAuthorizationFailed)
	listed := roundTrip[*kmsg.ListTransactionsResponse](c, &kmsg.ListTransactionsRequest{}).TransactionStates
	if len(listed) != 1 || listed[0].TransactionalID != p.ID || listed[0].TransactionState != string(txn.Empty) {
		t.Errorf("got %+v, want only its own ID, without a transaction", listed)
	}
}

// The comparison with Apache Kafka covers the codes that need no fault.
func TestProducersRetryAfterFaults(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]int16{
		catalog.ErrAmbiguous:           codeCoordinatorNotAvailable,
		transactions.ErrNotCoordinator: codeNotCoordinator,
		errors.Join(transactions.ErrIDForbidden, access.ErrUnauthenticated): codeNotCoordinator,
	} {
		wantGroupCode(t, err.Error(), transactionCode(err), want)
	}
}

func TestProducerWithoutACoordinatorIsPaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const unpaced = 1000
		c := &call{conn: &conn{reading: t.Context()}}
		for cause, want := range map[error]int{transactions.ErrNotCoordinator: 20, groups.ErrNotCoordinator: 20, txn.ErrFenced: unpaced, nil: unpaced} {
			responses := 0
			for start := time.Now(); time.Since(start) < time.Second && responses < unpaced; responses++ {
				c.producerCode(&kmsg.TxnOffsetCommitRequest{}, "tx", cause)
			}
			if responses != want {
				t.Errorf("%v: got %d responses in a simulated second, want %d", cause, responses, want)
			}
		}
	})
}

// Flink skips a commit that gets PRODUCER_FENCED, INVALID_PRODUCER_EPOCH or INVALID_TXN_STATE.
func TestALostCommitIsNotReportedAsFenced(t *testing.T) {
	t.Parallel()
	for version := range int16(5) {
		wantGroupCode(t, "a lost commit", requestCode(txn.ErrLost, kmsg.EndTxn, version), codeInvalidProducerIDMapping)
		wantGroupCode(t, "its offsets", requestCode(txn.ErrLost, kmsg.TxnOffsetCommit, version), codeInvalidProducerEpoch)
	}
	wantGroupCode(t, "a replaced producer", requestCode(txn.ErrFenced, kmsg.EndTxn, 4), codeProducerFenced)
}
