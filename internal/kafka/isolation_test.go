package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
)

func transactionalProduce(p txn.Identity, sequence int32) *kmsg.ProduceRequest {
	req := produceOf("t", -1, batchOf(func(b *kmsg.RecordBatch) {
		b.Attributes, b.ProducerID, b.ProducerEpoch, b.FirstSequence = transactionalBit, p.ProducerID, p.Epoch, sequence
	}, kmsg.Record{Value: []byte("v")}, kmsg.Record{Value: []byte("v")}))
	req.TransactionID = &p.ID
	return req
}

func TestIsolationLevels(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{})
	older := s.dial(t)
	older.createTopic("t")
	c := s.dial(t)
	p, _ := c.initTransactions("tx")
	for code, edit := range map[int16]func(*kmsg.ProduceRequest){
		codeInvalidTxnState:                    func(*kmsg.ProduceRequest) {},
		codeTransactionAbortable:               func(r *kmsg.ProduceRequest) { r.Version = abortableProduce },
		codeTransactionalIDAuthorizationFailed: func(r *kmsg.ProduceRequest) { r.TransactionID = nil },
		codeInvalidProducerIDMapping:           func(r *kmsg.ProduceRequest) { r.TransactionID = new("other") },
	} {
		req := transactionalProduce(p, 0)
		edit(req)
		wantGroupCode(t, "producing outside a transaction", c.produce(req).ErrorCode, code)
	}
	for i := range int32(3) { // committed, aborted and open
		roundTrip[*kmsg.AddPartitionsToTxnResponse](c, &kmsg.AddPartitionsToTxnRequest{
			TransactionalID: p.ID, ProducerID: p.ProducerID, Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}},
		})
		wantGroupCode(t, "producing", c.produce(transactionalProduce(p, 2*i)).ErrorCode, codeNone)
		if end := commitOf(p); i < 2 {
			end.Commit = i == 0
			wantGroupCode(t, "ending", roundTrip[*kmsg.EndTxnResponse](c, end).ErrorCode, codeNone)
		}
	}
	wantGroupCode(t, "a late batch", older.produce(transactionalProduce(p, 6)).ErrorCode, codeNotLeaderOrFollower)
	older.wantClosed()

	for level, want := range [][]int32{{0, 1, 2, 3, 4, 5}, {0, 1, 3}} {
		listed := roundTrip[*kmsg.ListOffsetsResponse](c, &kmsg.ListOffsetsRequest{Version: 2, IsolationLevel: int8(level), Topics: []kmsg.ListOffsetsRequestTopic{
			{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: topics.Latest}}},
		}}).Topics[0].Partitions[0]
		req := fetchOf("t", 0, patience)
		req.IsolationLevel = int8(level)
		part := c.fetch(req)
		var got []int32
		for _, r := range recordsOf(t, part.RecordBatches) {
			if got = append(got, r.OffsetDelta); (r.Key != nil) != (level == readCommitted && r.OffsetDelta == 3) {
				t.Errorf("level %d: only the last aborted offset is a marker, but got %+v", level, r)
			}
		}
		if !slices.Equal(got, want) || level == readCommitted && part.LastStableOffset != 4 || part.HighWatermark != 6 || listed.Offset != int64(slices.Max(want))+1 {
			t.Errorf("level %d: offsets %v, %+v, %+v", level, got, part, listed)
		}
	}
	described := roundTrip[*kmsg.DescribeProducersResponse](c, &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{0, 1}}}}).Topics[0].Partitions
	if all := described[0].ActiveProducers; len(all) != 1 || all[0].ProducerID != p.ProducerID || all[0].LastSequence != 5 || all[0].LastTimestamp != testMillis || all[0].CurrentTxnStartOffset != 4 {
		t.Errorf("%+v", described[0])
	}
	wantGroupCode(t, "describing a missing partition", described[1].ErrorCode, codeUnknownTopicOrPartition)
}
