package chainread

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// Selection is a stream in all epochs, or else all streams of one chain.
type Selection struct {
	Stream string
	Chain  segment.Chain // zero for a stream
}

// NewestChain returns the chain that takes a selection's new rows, if any does.
func (r *Reader) NewestChain(of Selection) segment.Chain {
	if of.Stream == "" {
		return of.Chain
	}
	newest := r.Newest()
	return newest.ChainOf(of.Stream)
}

// ChainIn returns a selection's chain in an epoch, or an error if there is no such epoch.
func (r *Reader) ChainIn(ctx context.Context, of Selection, e segment.Epoch) (segment.Chain, error) {
	if of.Stream == "" {
		return of.Chain, nil
	}
	shards, err := r.ShardsIn(ctx, e)
	return segment.Chain{Epoch: e, Shard: segment.ShardOf(of.Stream, max(shards, 1))}, err
}

// CheckToken returns an error unless a token is in a selection's history. After a takeover, that is a *catalog.ForkedError.
func (r *Reader) CheckToken(ctx context.Context, of Selection, tok segment.Token) error {
	if of.Stream == "" {
		return r.Bucket.CheckShard(ctx, of.Chain.Shard, tok)
	}
	return r.Bucket.Check(ctx, of.Stream, tok)
}

// AbsorbedTerm returns the newest term with an absorbed slot. Its history has every absorbed row.
// The lookup is guarded, because a catalog that was restored since the rows were read has an older term.
func (r *Reader) AbsorbedTerm(ctx context.Context, c segment.Chain) (term segment.Term, _ error) {
	terms, err := r.Catalog.Terms(witness.Reading(ctx, c), c)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return 0, err
	}
	for i := range terms {
		if terms[i].First != 0 {
			term = max(term, terms[i].Term)
		}
	}
	return term, nil
}
