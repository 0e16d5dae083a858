package partitions

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// Native is an append that does not come from a Kafka producer.
type Native struct {
	Stream string
	Rows   []segment.Row
	// Salvaged means that the rows come from a quarantine, and may have stored attributes.
	Salvaged bool
	// Order is nil unless they are salvaged into a compacted topic.
	Order *stranded.SalvageOrder
}

// Classify returns the Append for native rows, or nil if their stream is not known to be a partition.
// It fails with an *InvalidError if the stream does not accept them.
func (s *Shard) Classify(ctx context.Context, n Native) (*Append, error) {
	explicit, marked := false, false
	for i := range n.Rows {
		if attributes := n.Rows[i].Txn; len(attributes) > 0 {
			explicit = explicit || topic.IsExplicit(attributes)
			marked = marked || topic.Marked(attributes)
		}
	}
	isPartition, err := s.isPartition(ctx, n.Stream, explicit || marked)
	if err != nil {
		return nil, err
	}
	if !isPartition {
		if explicit {
			return nil, &InvalidError{topic.NoAttributes(n.Stream)}
		}
		if n.Salvaged {
			return nil, nil
		}
		return nil, s.checkMisnumbered(ctx, n.Stream)
	}
	name, _, _ := s.opts.Topics.prefix.Get().Parse(n.Stream)
	before := s.opts.Topics.policies.current(name)
	if !n.Salvaged { // salvaged rows were acknowledged
		if err := s.checkExists(ctx, n.Stream); err != nil {
			return nil, err
		}
	}
	if err := s.checkAdmission(ctx, name, n); err != nil {
		return nil, err
	}
	if n.Salvaged {
		if err := s.checkEnded(ctx, n); err != nil {
			return nil, err
		}
	}
	return &Append{Stream: n.Stream, salvaged: n.Salvaged, order: n.Order, admitted: before}, nil
}

// MayQuery reports whether Classify may need the catalog for each such append.
func (s *Shard) MayQuery(stream string, rows []segment.Row) bool {
	for i := range rows {
		if topic.Marked(rows[i].Txn) || topic.IsExplicit(rows[i].Txn) {
			return true
		}
	}
	prefix := s.opts.Topics.prefix.Get()
	_, misnumbered := prefix.Misnumbered(stream)
	return misnumbered || prefix.Has(stream)
}

// isPartition queries the catalog only while the prefix is unknown. Rows with attributes must never be
// stored unchanged in a partition, so for them the query has to succeed.
func (s *Shard) isPartition(ctx context.Context, stream string, hasAttributes bool) (_ bool, err error) {
	prefix, possible := &s.opts.Topics.prefix, topic.PrefixOf(stream)
	if possible == "" {
		return false, nil
	}
	if known := prefix.Get(); known != "" {
		return possible == known, nil
	}
	if hasAttributes {
		_, err = prefix.Load(ctx, s.opts.State)
	} else {
		err = prefix.lookUp(ctx, &s.opts, possible)
	}
	return possible == prefix.Get(), err
}

// checkEnded refuses salvaged rows of a transaction that has no outcome. Any client can use salvage's
// producer name, and such a row could stop the partition's readers forever.
func (s *Shard) checkEnded(ctx context.Context, salvaged Native) (err error) {
	var heads *txn.Heads
	for i := range salvaged.Rows {
		n := txn.Number(records.TransactionIn(salvaged.Rows[i].Txn))
		if n != 0 && heads == nil {
			if heads, err = txn.ReadHeads(ctx, s.opts.State); err != nil {
				return err
			}
		}
		if n != 0 && !heads.Lanes[n.Lane()].Ended(n) {
			return &InvalidError{fmt.Errorf("row %d for stream %q belongs to Kafka transaction %d, which has not ended; only a Kafka producer can append it", i, salvaged.Stream, n)}
		}
	}
	return nil
}
