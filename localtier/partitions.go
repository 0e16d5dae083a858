package localtier

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/segment"
)

// classify decides whether a native append goes to a partition.
func (p *appendPipeline) classify(ctx context.Context, q *request) (err error) {
	if partitions.IsImported(q.stream, q.Producer.ID) {
		return fmt.Errorf("%w: the producer name %q is reserved; use another", ErrInvalid, q.Producer.ID)
	}
	q.partition, err = p.partitions.Classify(ctx, partitions.Native{Stream: q.stream, Rows: q.rows, Salvaged: salvage.IsProducer(q.Producer.ID), Order: q.salvage.Order})
	return asInvalid(err)
}

// asInvalid adds ErrInvalid to a *partitions.InvalidError.
func asInvalid(err error) error {
	if _, invalid := errors.AsType[*partitions.InvalidError](err); invalid {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return err
}

// errNewPrefix means that the writer learned the prefix during an append, which must start again.
var errNewPrefix = errors.New("the stream has become a partition")

// setOffsets numbers the frames of an append if its stream is a partition. The append lock is held.
func (p *appendPipeline) setOffsets(q *request, frames [][]segment.Row) error {
	if q.partition == nil {
		if p.topics.Prefix().Get().Has(q.stream) {
			return errNewPrefix
		}
		return nil
	}
	err := p.partitions.Number(q.partition, frames)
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
