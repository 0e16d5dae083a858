package broker

import (
	"context"
	"iter"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/streams/selection"
	"github.com/strandline/strandline/segment"
)

// Resumer keeps a position for each stream of a read, and is responsible for detecting trims.
type Resumer interface {
	selection.Spans
	selection.Series
	// BeforePlans returns a view from before the first scan of the series.
	BeforePlans() *txn.View
	// Undecided receives the row at which an open Kafka transaction ends a stream.
	Undecided(stream string, row segment.Seq)
}

// ResumePrefix is ReadPrefix for the published rows of one chain that a Resumer selects. Both seqs are inclusive.
func (s *Session) ResumePrefix(ctx context.Context, resumer Resumer, c segment.Chain, from, to segment.Seq) iter.Seq2[Row, error] {
	return s.prefixRows(ctx, PrefixRead{ByChunk: true}, func(r *prefixRead) error {
		r.resumer, r.chain = resumer, c
		r.ahead, r.beforePlans = resumer.Ahead(), resumer.BeforePlans()
		return r.readPublished(ctx, from, to)
	})
}
