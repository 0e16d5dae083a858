package localtier

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

func (s *shardLog) newPartitions() *partitions.Shard {
	return partitions.NewShard(partitionLog{s}, partitions.Options{
		Chain: s.chain, Topics: s.limits.topics, State: s.catalog, Classes: s.classes, Now: s.now, Logger: s.log,
		Delays:  s.limits.latency.delays,
		Catalog: s.catalog,
	})
}

// isImported reports whether a frame has records that an importer has copied.
func isImported(stream, producer string) bool {
	return producer == partitions.ImportProducer && topic.PrefixOf(stream) != ""
}

// classify decides whether a native append goes to a partition.
func (s *shardLog) classify(ctx context.Context, q *request) (err error) {
	if isImported(q.stream, q.Producer.ID) {
		return fmt.Errorf("%w: the producer name %q is reserved; use another", ErrInvalid, q.Producer.ID)
	}
	q.partition, err = s.partitions.Classify(ctx, partitions.Native{Stream: q.stream, Rows: q.rows, Salvaged: isSalvage(q.Producer), Order: q.salvage.Order})
	return asInvalid(err)
}

// asInvalid adds ErrInvalid to a *partitions.InvalidError.
func asInvalid(err error) error {
	if _, invalid := errors.AsType[*partitions.InvalidError](err); invalid {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return err
}

// takeSequence reports whether an append has its producer's next sequence. The number lock is held.
func (s *shardLog) takeSequence(q *request) bool {
	if q.partition.Idempotent() {
		return s.partitions.TakeSequence(q.partition)
	}
	return s.nextOf(q.Producer)
}

// errNewPrefix means that the writer learned the prefix during an append, which must start again.
var errNewPrefix = errors.New("the stream has become a partition")

// setOffsets numbers the frames of an append if its stream is a partition. The number lock is held.
func (s *shardLog) setOffsets(q *request, frames [][]segment.Row) error {
	if q.partition == nil {
		if s.limits.topics.Prefix().Get().Has(q.stream) {
			return errNewPrefix
		}
		return nil
	}
	err := s.partitions.Number(q.partition, frames)
	if errors.Is(err, partitions.ErrNewerRecords) {
		return fmt.Errorf("%w: %w", ErrCondition, err)
	}
	return asInvalid(err)
}

// confirmFence responds to an auditor that is waiting to forget aborted transactions.
func (w *Writer) confirmFence(ctx context.Context) error {
	var shards []*partitions.Shard
	for _, s := range w.held() {
		shards = append(shards, s.partitions)
	}
	return w.limits.topics.ConfirmFence(ctx, w.opts.Catalog, shards)
}
