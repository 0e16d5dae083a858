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
	var elsewhere []catalog.ChainRow
	var streamsOf [][]string
	only := map[segment.Chain]string{}
	for i := range rows {
		row, log := &rows[i], b.LogOf(rows[i].Chain)
		if row.Closed {
			continue
		}
		if servedHere := log.Exists() && log.Current(ctx); servedHere {
			continue
		}
		own, err := b.streamsIn(ctx, row, streams)
		if err != nil {
			return nil, err
		}
		if len(own) == 1 {
			only[row.Chain] = own[0]
		}
		if len(own) > 0 {
			elsewhere, streamsOf = append(elsewhere, *row), append(streamsOf, own)
		}
	}
	for i, err := range b.rows.ConfirmEnds(ctx, elsewhere, only) {
		if err == nil {
			continue
		}
		for _, stream := range streamsOf[i] {
			unconfirmed[stream] = err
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
