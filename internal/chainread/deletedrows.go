package chainread

import (
	"context"
	"iter"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// DeletedRows checks rows that have waited in a queue or a cache. Any process can delete them, so only
// the catalog knows. It reflects every delete, trim, erasure and expiry that preceded its creation, and
// keeps the results of its queries. It is not safe for concurrent use.
type DeletedRows struct {
	catalog  catalog.Catalog
	erasures *erasure.Cache
	chains   map[segment.Chain]chainTrims
}

type chainTrims struct {
	watermark   segment.Seq
	unpublished segment.Seq // the first such row
	streams     catalog.Trims
	from        segment.Seq // streams is valid from this row on
}

// NewDeletedRows returns a check that has made no query yet.
func (r *Reader) NewDeletedRows() *DeletedRows {
	return &DeletedRows{catalog: r.Catalog, erasures: r.Erasures, chains: map[segment.Chain]chainTrims{}}
}

// HasAny takes the streams and seqs of some rows of a chain, and the lowest of those seqs.
func (d *DeletedRows) HasAny(ctx context.Context, chain segment.Chain, first segment.Seq, rows iter.Seq2[string, segment.Seq]) (bool, error) {
	c, err := d.trimsFrom(ctx, chain, first)
	if err != nil {
		return false, err
	}
	if first >= c.unpublished { // every delete first publishes its rows
		return false, nil
	}
	mask, err := d.erasures.Mask(ctx, chain)
	if err != nil {
		return false, err
	}
	var names []string
	for stream := range rows {
		if len(names) == 0 || names[len(names)-1] != stream {
			names = append(names, stream)
		}
	}
	if err := forgotten.LoadTrims(ctx, c.streams, d.catalog, segment.Pos{Epoch: chain.Epoch, Seq: c.from}, names); err != nil {
		return false, err
	}
	for stream, seq := range rows {
		if seq <= c.watermark || seq < c.streams[stream] || mask.Has(stream, seq) {
			return true, nil
		}
	}
	return false, nil
}

func (d *DeletedRows) trimsFrom(ctx context.Context, chain segment.Chain, first segment.Seq) (chainTrims, error) {
	if c, ok := d.chains[chain]; ok && c.from <= first {
		return c, nil
	}
	row, err := d.catalog.Chain(ctx, chain)
	if err != nil {
		return chainTrims{}, err
	}
	c := chainTrims{watermark: row.WatermarkSeq, unpublished: row.NextSeq, streams: catalog.Trims{}, from: first}
	d.chains[chain] = c
	return c, nil
}
