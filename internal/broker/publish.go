package broker

import (
	"cmp"
	"context"
	"fmt"

	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// PublishShards makes the acknowledged rows of some shards readable by every process. Unlike Flush,
// it never skips an owner, even in a forwarded request or a process that is not a writer.
func (s *Session) PublishShards(ctx context.Context, shards map[segment.Shard]bool) error {
	if _, err := s.Rights(access.Admin); err != nil {
		return err
	}
	caller := s.caller
	caller.Forwarding = ForwardAllowed // the owners do not forward a flush again
	all := s.As(caller)
	rows, err := s.catalog.Chains(ctx)
	now, clockErr := s.catalog.Now(ctx)
	if err = cmp.Or(err, clockErr); err != nil {
		return err
	}
	running := map[segment.Shard]bool{}
	for i := range rows {
		row := &rows[i]
		if row.Epoch == s.number && !shards[row.Shard] {
			continue
		}
		h, err := all.lastOwner(row, now, all.Owns(row.Chain)).after(ctx, row, all.recordedNoRows)
		switch {
		case err != nil:
			return err
		case h.state == heldByNobody:
		case h.state == heldHere, h.owner != "" && all.writer != nil && all.Forwards() && !all.Owns(row.Chain):
			running[row.Shard] = true
		case h.owner != "":
			return fmt.Errorf("%w: shard %d: this process cannot ask its writer; send the request to %s", ErrUnpublished, row.Shard, h.owner)
		default:
			return fmt.Errorf("%w: shard %d: %s", ErrUnpublished, row.Shard, h.obstacle())
		}
	}
	if len(running) > 0 {
		_, err = all.flushAll(ctx, FlushScope{Shards: running})
	}
	return err
}
