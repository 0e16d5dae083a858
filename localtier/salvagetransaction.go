package localtier

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/records"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/state/txn"
)

// committed reports whether a frame belongs to no Kafka transaction, or to one whose commit is proven.
func (j *salvageJob) committed(ctx context.Context, f *leftFrame) (bool, error) {
	n := txn.Number(records.TransactionIn(f.Rows[0].Txn))
	if n == 0 || topic.PrefixOf(f.Stream) == "" {
		return true, nil
	}
	if j.Catalog == nil {
		return false, fmt.Errorf("%w: only the catalog knows whether their transaction committed; use SalvageWith", ErrInvalid)
	}
	prefix, err := j.prefix.Load(ctx, statetable.Of(j.Catalog))
	if err != nil || prefix != topic.PrefixOf(f.Stream) {
		return true, err
	}
	if j.outcomes == nil {
		j.outcomes = txn.NewOutcomes(j.Catalog)
	}
	outcome, err := j.outcomes.Of(ctx, n)
	if err != nil {
		return false, err
	}
	head := &j.outcomes.Cached().Lanes[n.Lane()]
	if open, ok := head.Find(n); ok {
		return false, fmt.Errorf("%w: the transaction of %q is still open; run salvage again once it has ended, or abort it", catalog.ErrConflict, open.ID)
	}
	// A forgotten abort reads as a commit, because the log no longer has its rows.
	return outcome == txn.Committed && n > head.Forgotten, nil
}
