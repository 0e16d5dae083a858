package check

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// heads fails if the witness or a head shows that the catalog is stale. Live objects would
// look leaked under such a catalog, so there is no verdict.
func (w *walk) heads(ctx context.Context) error {
	if err := witness.New(w.cat, w.classes).Poll(ctx, w.now); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(w.cfg.Concurrency)
	byName := func(a, b segment.Chain) int { return cmp.Compare(a.String(), b.String()) }
	for _, chain := range slices.SortedFunc(maps.Keys(w.chains), byName) {
		g.Go(func() error {
			set, err := w.classes.Set(string(w.epochs[chain.Epoch]))
			if err != nil {
				return fmt.Errorf("chain %s: %w", chain, err)
			}
			_, err = witness.CheckHead(ctx, w.cat, set.First(), chain)
			return err
		})
	}
	return g.Wait()
}

// registerLimit is far more than a running writer needs to register a slot, and than clocks differ.
const registerLimit = time.Minute

// tail fails if a listed object is the first unregistered slot of a chain, and the slots from
// there on show that the catalog has lost commits. It reports a single slot that has waited too long.
func (w *walk) tail(ctx context.Context, at place, s standing, info objstore.Info) error {
	if !at.deciding || s.key.Kind != segment.KeySlot || s.chain == nil || s.key.ID != s.chain.AbsorbedEnd {
		return nil
	}
	tail, err := witness.CheckChain(ctx, w.cat, at.store, s.key.Chain)
	if err != nil {
		return err
	}
	if tail.HasRows() && !w.cfg.Settled && w.now.Sub(info.Modified) > registerLimit { // Settled reports every waiting object
		item := OwedItem{What: "object", ID: info.Key, Bucket: at.store.Name(), Why: "uploaded, but not in the catalog; start its shard's writer, or run an auditor once the lease has ended"}
		if catchingUp := w.cat.Server().Separate() && w.now.Before(tail.Row.LeaseEnd); catchingUp {
			item.Why = "uploaded, but not in the catalog yet; after a database outage its shard's writer registers it shortly, so run fsck again, and start that writer if it has stopped"
		}
		w.add(func(r *Report) { add(&r.Owed, &r.OwedTotal, w.cfg.MaxFindings, item) })
	}
	return tail.Incomplete()
}
