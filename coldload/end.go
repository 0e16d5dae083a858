package coldload

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/internal/recovery/storedend"
	"github.com/strandline/strandline/segment"
)

func (r *Reader) confirmsEnd() bool { return !r.cfg.CallerConfirmsEnd && storedend.Needed(r.catalog) }

// confirmStreamEnd waits until the catalog has the stream's acknowledged rows, up to a position if that is not zero.
func (r *Reader) confirmStreamEnd(ctx context.Context, stream string, to segment.Pos) error {
	if !r.confirmsEnd() {
		return nil
	}
	epochs, err := r.catalog.Topologies(ctx)
	if err == nil && len(epochs) > 0 {
		newest := epochs[len(epochs)-1]
		err = r.ends.ConfirmPublished(ctx, segment.Chain{Epoch: newest.Epoch, Shard: segment.ShardOf(stream, newest.Shards)}, stream, to)
	}
	if err != nil {
		return fmt.Errorf("read stream %q: %w", stream, err)
	}
	return nil
}

// confirmChainEnd is confirmStreamEnd for a scan.
func (r *Reader) confirmChainEnd(ctx context.Context, chain segment.Chain, last segment.Seq) error {
	if !r.confirmsEnd() {
		return nil
	}
	var to segment.Pos
	if last > 0 {
		to = segment.Pos{Epoch: chain.Epoch, Seq: last}
	}
	if err := r.ends.ConfirmPublished(ctx, chain, "", to); err != nil {
		return fmt.Errorf("scan chain %s: %w", chain, err)
	}
	return nil
}
