package chainread

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/storedend"
	"github.com/strandline/strandline/segment"
)

const probesAtOnce = 16

// ConfirmEnd is storedend.Confirmer.ConfirmEnd, unless no owner can have acknowledged a slot that the catalog lacks.
func (r *Reader) ConfirmEnd(ctx context.Context, row *catalog.ChainRow, stream string) error {
	if !r.ownersStore() {
		return nil
	}
	return r.Ends.ConfirmEnd(ctx, row, stream)
}

func (r *Reader) ownersStore() bool { return storedend.Needed(r.Catalog) && !r.Indexed }

// ConfirmEnds is ConfirmEnd for several chains, concurrently. onlyStream may be nil. The results are in the order of the rows.
func (r *Reader) ConfirmEnds(ctx context.Context, rows []catalog.ChainRow, onlyStream map[segment.Chain]string) []error {
	errs := make([]error, len(rows))
	if !r.ownersStore() {
		return errs
	}
	var probes errgroup.Group
	probes.SetLimit(probesAtOnce)
	for i := range rows {
		probes.Go(func() error {
			errs[i] = r.ConfirmEnd(wakeup.Of(ctx).Start(ctx, rows[i].Chain.String()), &rows[i], onlyStream[rows[i].Chain])
			return nil
		})
	}
	_ = probes.Wait() // the results are in errs
	return errs
}

// confirmPublished makes a read of published rows include the stored slots, even at their owner.
func (v *View) confirmPublished(ctx context.Context, q *Query) error {
	endsInCatalog := q.Prefix != nil && q.To != segment.Pos{}
	if !q.Published || q.EndConfirmed || endsInCatalog || !v.ownersStore() {
		return nil
	}
	chain := v.NewestChain(Selection{Stream: q.Stream, Chain: q.Chain})
	return storedend.UnlessUnchecked(v.Ends.ConfirmUpTo(ctx, chain, q.Stream, q.To))
}
