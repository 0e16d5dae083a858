package broker

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// UnconfirmedEnds returns an error for each stream that may have acknowledged rows in slots that the catalog lacks.
// Call it before reading the streams' ends without their owners. See chainread.Reader.ConfirmEnd.
func (b *Broker) UnconfirmedEnds(ctx context.Context, streams []string) (map[string]error, error) {
	unconfirmed := map[string]error{}
	if len(streams) == 0 || !b.catalog.Server().Separate() {
		return unconfirmed, nil
	}
	rows, err := b.catalog.Chains(ctx)
	if err != nil {
		return nil, err
	}
	for i := range rows {
		row := &rows[i]
		if log := b.LogOf(row.Chain); row.Closed || log.Exists() && log.Current(ctx) {
			continue
		}
		own, err := b.streamsIn(ctx, row, streams)
		if err != nil {
			return nil, err
		}
		if len(own) == 0 {
			continue
		}
		only := ""
		if len(own) == 1 {
			only = own[0]
		}
		if err := b.rows.ConfirmEnd(ctx, row, only); err != nil {
			for _, stream := range own {
				unconfirmed[stream] = err
			}
		}
	}
	return unconfirmed, nil
}

func (b *Broker) streamsIn(ctx context.Context, row *catalog.ChainRow, streams []string) (own []string, _ error) {
	shards, err := b.current.Load().shardsIn(ctx, row.Epoch)
	if err != nil {
		return nil, err
	}
	for _, stream := range streams {
		if segment.ShardOf(stream, shards) == row.Shard {
			own = append(own, stream)
		}
	}
	return own, nil
}
