package coldload

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/internal/recovery/storedend"
	"github.com/strandline/strandline/segment"
)

func (r *Reader) confirmsEnd() bool { return !r.cfg.CallerConfirmsEnd && storedend.Needed(r.catalog) }

// confirmStreamEnd waits until the catalog has the stream's acknowledged rows within the bounds.
func (r *Reader) confirmStreamEnd(ctx context.Context, stream string, b Bounds) error {
	if !r.confirmsEnd() {
		return nil
	}
	epochs, err := r.catalog.Topologies(ctx)
	if err == nil && len(epochs) > 0 {
		newest := epochs[len(epochs)-1]
		err = r.confirmEnd(ctx, segment.Chain{Epoch: newest.Epoch, Shard: segment.ShardOf(stream, newest.Shards)}, stream, b)
	}
	if err != nil {
		return fmt.Errorf("read stream %q: %w", stream, err)
	}
	return nil
}

// confirmChainEnd is confirmStreamEnd for a scan.
func (r *Reader) confirmChainEnd(ctx context.Context, chain segment.Chain, b Bounds) error {
	if !r.confirmsEnd() {
		return nil
	}
	b.To.Epoch = chain.Epoch
	if b.To.Seq == 0 {
		b.To = segment.Pos{}
	}
	if err := r.confirmEnd(ctx, chain, "", b); err != nil {
		return fmt.Errorf("scan chain %s: %w", chain, err)
	}
	return nil
}

func (r *Reader) confirmEnd(ctx context.Context, chain segment.Chain, stream string, b Bounds) error {
	err := r.ends.ConfirmUpTo(ctx, chain, stream, b.To)
	if b.PublishedOnly {
		return storedend.UnlessUnchecked(err)
	}
	return err
}
