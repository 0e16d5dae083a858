package kafka

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/kafka/transactions"
)

func (c *call) transactions() *transactions.Session {
	return c.conn.server.stack.Transactions.For(c.session, c.conn.age)
}

// initProducerID stores nothing for a producer without a transactional ID. If that asks for a higher
// epoch, it gets a new ID, as in Kafka.
func (c *call) initProducerID(ctx context.Context, req *kmsg.InitProducerIDRequest) *kmsg.InitProducerIDResponse {
	resp := kmsg.NewPtrInitProducerIDResponse()
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	if id := nullAsEmpty(req.TransactionalID); id != "" {
		from := txn.Identity{ID: id, ProducerID: req.ProducerID, Epoch: req.ProducerEpoch}
		next, err := c.transactions().InitProducer(ctx, from, time.Duration(req.TransactionTimeoutMillis)*time.Millisecond)
		if resp.ErrorCode = c.producerCode(req, id, err); err == nil {
			resp.ProducerID, resp.ProducerEpoch = next.ProducerID, next.Epoch
		}
	} else if code := c.idempotenceCode(req); code != codeNone {
		resp.ErrorCode = code
	} else if req.Version >= 5 && (req.TransactionalID != nil || (req.ProducerID == -1) != (req.ProducerEpoch == -1)) {
		resp.ErrorCode = codeInvalidRequest // release 0.3.0 accepted these in the earlier versions
	} else {
		resp.ProducerID, resp.ProducerEpoch = rand.Int64(), 0
	}
	return resp
}

// idempotenceCode checks the rights of a producer whose transactional ID is null or empty.
func (c *call) idempotenceCode(req *kmsg.InitProducerIDRequest) int16 {
	if req.TransactionalID != nil {
		if err := c.session.RequireACL(acl.Write, acl.Resource{Type: acl.TransactionalID}); err != nil {
			return transactionCode(err)
		}
	}
	switch err := c.session.AllowIdempotence(); {
	case err == nil:
		return codeNone
	case errors.Is(err, broker.ErrRulesUnknown):
		return codeCoordinatorLoadInProgress
	}
	return codeClusterAuthorizationFailed
}

func (c *call) addPartitionsToTxn(ctx context.Context, req *kmsg.AddPartitionsToTxnRequest) *kmsg.AddPartitionsToTxnResponse {
	var partitions []topics.Partition
	for _, t := range req.Topics {
		for _, index := range t.Partitions {
			partitions = append(partitions, topics.Partition{Topic: t.Topic, Index: index})
		}
	}
	from := txn.Identity{ID: req.TransactionalID, ProducerID: req.ProducerID, Epoch: req.ProducerEpoch}
	results, err := c.transactions().AddPartitions(ctx, from, partitions)
	resp, code, i := &kmsg.AddPartitionsToTxnResponse{}, c.producerCode(req, from.ID, err), 0
	for _, t := range req.Topics {
		out := kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic}
		for _, index := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: index, ErrorCode: partitionCode(code, results, i)})
			i++
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (c *call) addOffsetsToTxn(ctx context.Context, req *kmsg.AddOffsetsToTxnRequest) *kmsg.AddOffsetsToTxnResponse {
	from := txn.Identity{ID: req.TransactionalID, ProducerID: req.ProducerID, Epoch: req.ProducerEpoch}
	return &kmsg.AddOffsetsToTxnResponse{ErrorCode: c.producerCode(req, from.ID, c.transactions().AddOffsets(ctx, from, req.Group))}
}

// txnOffsetCommit does not use the offsetQueue, where it could outlive its response and join the next transaction.
func (c *call) txnOffsetCommit(ctx context.Context, req *kmsg.TxnOffsetCommitRequest) *kmsg.TxnOffsetCommitResponse {
	commit := groups.Commit{Identity: identity(req.MemberID, req.InstanceID), Generation: req.Generation}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			commit.Offsets = append(commit.Offsets, groups.PartitionOffset{
				Partition:       topics.Partition{Topic: t.Topic, Index: p.Partition},
				CommittedOffset: groups.CommittedOffset{Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: []byte(nullAsEmpty(p.Metadata))},
			})
		}
	}
	from := txn.Identity{ID: req.TransactionalID, ProducerID: req.ProducerID, Epoch: req.ProducerEpoch}
	results, err := c.transactions().CommitOffsets(ctx, from, req.Group, commit)
	resp, code, i := &kmsg.TxnOffsetCommitResponse{}, c.producerCode(req, from.ID, err), 0
	for _, t := range req.Topics {
		out := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: partitionCode(code, results, i)})
			i++
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (c *call) endTxn(ctx context.Context, req *kmsg.EndTxnRequest) *kmsg.EndTxnResponse {
	from := txn.Identity{ID: req.TransactionalID, ProducerID: req.ProducerID, Epoch: req.ProducerEpoch}
	return &kmsg.EndTxnResponse{ErrorCode: c.producerCode(req, from.ID, c.transactions().End(ctx, from, req.Commit))}
}
