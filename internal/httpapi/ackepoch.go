package httpapi

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/segment"
)

// checkBareAck refuses a seq without an epoch that may name a row from before a reshard. Seqs
// restart in each epoch, so applying it to c would acknowledge rows that were never delivered.
func (s *server) checkBareAck(ctx context.Context, c segment.Chain, name string, seq segment.Seq) error {
	if c.Epoch <= 1 || seq == 0 {
		return nil
	}
	current, err := s.consumer(ctx, c, name)
	if err != nil {
		return err
	}
	delivered := seq <= max(current.Cursor, s.deliveries.last(c, name))
	for epoch := c.Epoch - 1; epoch > 0; epoch-- {
		row, err := s.Catalog.Chain(ctx, segment.Chain{Epoch: epoch, Shard: c.Shard})
		if errors.Is(err, catalog.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		i := slices.IndexFunc(row.Consumers, func(k segment.Consumer) bool { return k.Name == name })
		// If the old row is already acknowledged, this may still be a retry of that request.
		if i >= 0 && seq < row.NextSeq && (seq > row.Consumers[i].Cursor || !delivered) {
			return fmt.Errorf("%w: seq %d is ambiguous: consumer %q reads shard %d in epochs %d and %d; nothing was acknowledged: give the row's token, or its epoch with --epoch (HTTP: ?epoch=)",
				errBadRequest, seq, name, c.Shard, epoch, c.Epoch)
		}
	}
	return nil
}

// deliveries records the highest seq that this process has sent to each consumer. Forgetting an
// entry is safe: it can only cause a bare seq to be refused.
type deliveries struct {
	mu   sync.Mutex
	seqs map[consumerKey]segment.Seq
}

type consumerKey struct {
	chain segment.Chain
	name  string
}

// maxDeliveries keeps the table to a few megabytes.
const maxDeliveries = 100_000

func (d *deliveries) last(c segment.Chain, name string) segment.Seq {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.seqs[consumerKey{c, name}]
}

func (d *deliveries) record(key consumerKey, seq segment.Seq) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.seqs == nil || len(d.seqs) > maxDeliveries {
		d.seqs = map[consumerKey]segment.Seq{}
	}
	d.seqs[key] = max(d.seqs[key], seq)
}

// track records each row before it is sent, since a client may acknowledge it mid-response.
func (d *deliveries) track(c segment.Chain, name string, rows iter.Seq2[coldload.ShardRow, error]) iter.Seq2[coldload.ShardRow, error] {
	if c.Epoch <= 1 {
		return rows
	}
	return func(yield func(coldload.ShardRow, error) bool) {
		for row, err := range rows {
			if err == nil {
				d.record(consumerKey{c, name}, row.Seq)
			}
			if !yield(row, err) {
				return
			}
		}
	}
}
