package broker

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/segment"
)

// Recent describes the selected rows that are acknowledged, but not published.
type Recent struct {
	// Ends has the seq after the last such row of each chain.
	Ends map[segment.Chain]segment.Seq
	// Undecided shards may have more of them, from an open Kafka transaction on. Their chains are in Ends.
	Undecided []segment.Shard
	// Unknown shards may have more of them, because their owner could not be asked.
	Unknown []segment.Shard
}

// RecentRows reads only the unpublished part of ReadPrefix, and reports where it ends.
func (s *Session) RecentRows(ctx context.Context, q PrefixRead) (Recent, error) {
	recent := Recent{Ends: map[segment.Chain]segment.Seq{}}
	var current segment.Chain
	rows := s.prefixRows(ctx, q, func(r *prefixRead) error {
		chains, err := s.catalog.Chains(ctx)
		if err != nil {
			return err
		}
		tops, err := s.catalog.Topologies(ctx)
		if err != nil {
			return err
		}
		for i := range chains {
			top := catalog.EpochIn(tops, chains[i].Epoch)
			if chains[i].Closed || top == nil || top.State == catalog.TopologyOpening {
				continue
			}
			current = chains[i].Chain
			if err := r.readUnpublished(ctx, &chains[i], &recent); err != nil {
				return err
			}
		}
		recent.Unknown = r.missingOwners.Shards
		return nil
	})
	for row, err := range rows {
		if err != nil {
			return recent, err
		}
		recent.Ends[current] = max(recent.Ends[current], row.Seq+1)
	}
	return recent, nil
}

func (r *prefixRead) readUnpublished(ctx context.Context, row *catalog.ChainRow, recent *Recent) error {
	r.chain, r.latest = row.Chain, nil
	err := r.readRecent(ctx, row.NextSeq)
	if r.session.stoppedAtOpen.Swap(false) {
		recent.Undecided = append(recent.Undecided, row.Shard)
		recent.Ends[row.Chain] = max(recent.Ends[row.Chain], row.NextSeq+1)
	}
	changedMeanwhile := errors.Is(err, catalog.ErrForked) || errors.Is(err, coldload.ErrTrimmed) || errors.Is(err, coldload.ErrDeleted)
	if changedMeanwhile {
		r.missingOwners.Shards = append(r.missingOwners.Shards, row.Shard)
		return nil
	}
	return err
}
