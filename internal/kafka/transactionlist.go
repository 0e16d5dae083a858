package kafka

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/transactions"
)

// kafkaStates are valid in a filter. Only the first four occur here.
var kafkaStates = []string{"Empty", "Ongoing", "CompleteCommit", "CompleteAbort", "PrepareCommit", "PrepareAbort", "PrepareEpochFence", "Dead"}

var finishedStates = []string{string(txn.Empty), string(txn.CompleteCommit), string(txn.CompleteAbort)}

func (c *call) listTransactions(ctx context.Context, req *kmsg.ListTransactionsRequest) *kmsg.ListTransactionsResponse {
	resp := &kmsg.ListTransactionsResponse{}
	for _, state := range distinct(slices.Clone(req.StateFilters), itself) {
		if !slices.Contains(kafkaStates, state) {
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, state)
		}
	}
	wanted, err := transactionFilter(req)
	if err != nil {
		return &kmsg.ListTransactionsResponse{ErrorCode: transactionCode(err)}
	}
	shards, err := c.listedShards(ctx)
	if err != nil {
		return &kmsg.ListTransactionsResponse{ErrorCode: transactionCode(err)}
	}
	listsFinished := slices.ContainsFunc(finishedStates, oneOf(req.StateFilters))
	err = c.transactions().List(ctx, transactions.ListQuery{OnlyOpen: !listsFinished, Shards: shards}, func(p txn.Producer) error {
		if !wanted(p) {
			return nil
		}
		resp.TransactionStates = append(resp.TransactionStates, kmsg.ListTransactionsResponseTransactionState{
			TransactionalID: p.ID, ProducerID: p.ProducerID, TransactionState: string(p.State),
		})
		return c.charge(1, len(p.ID))
	})
	if errors.Is(err, errResponseMemory) {
		c.conn.server.warn("a list of transactional IDs does not fit in memory; filter it by state or pattern, or raise --memory-limit", "listed", len(resp.TransactionStates))
	}
	if err != nil {
		return &kmsg.ListTransactionsResponse{ErrorCode: transactionCode(err)}
	}
	return resp
}

// transactionFilter treats an ID without a transaction as older than any duration, as Kafka does.
func transactionFilter(req *kmsg.ListTransactionsRequest) (func(txn.Producer) bool, error) {
	pattern, err := membership.CompilePattern(cmp.Or(nullAsEmpty(req.TransactionalIDPattern), "(?s).*"))
	hasState, hasID := oneOf(req.StateFilters), oneOf(req.ProducerIDFilters)
	return func(p txn.Producer) bool {
		old := req.DurationFilterMillis < 0 || time.Since(p.Started).Milliseconds() > req.DurationFilterMillis
		return old && hasState(string(p.State)) && hasID(p.ProducerID) && pattern.FindString(p.ID) == p.ID
	}, err
}

// oneOf accepts everything if there are no values.
func oneOf[T comparable](values []T) func(T) bool {
	wanted := map[T]bool{}
	for _, v := range values {
		wanted[v] = true
	}
	return func(v T) bool { return len(values) == 0 || wanted[v] }
}

func (c *call) describeTransactions(ctx context.Context, req *kmsg.DescribeTransactionsRequest) *kmsg.DescribeTransactionsResponse {
	resp := &kmsg.DescribeTransactionsResponse{}
	for _, id := range distinct(req.TransactionalIDs, itself) {
		p, err := c.transactions().Describe(ctx, id)
		err = cmp.Or(err, c.charge(len(p.Topics), 4*p.Partitions()))
		out := kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, ErrorCode: transactionCode(err)}
		if err == nil {
			out.State, out.ProducerID, out.ProducerEpoch = string(p.State), p.ProducerID, p.Epoch
			out.TimeoutMillis, out.StartTimestamp = int32(p.Timeout.Milliseconds()), max(p.Started.UnixMilli(), -1)
			for _, t := range p.Topics {
				out.Topics = append(out.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: t.Name, Partitions: slices.Sorted(maps.Keys(t.After))})
			}
		}
		resp.TransactionStates = append(resp.TransactionStates, out)
	}
	return resp
}
