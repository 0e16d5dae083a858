package auditor

import (
	"context"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/storage/retries"
	"github.com/strandline/strandline/segment"
)

// A teardown or reclaim retires refs in one commit and resolves its marker in another. A
// database failover between the two can lose only the first. The dead refs that this leaves
// would keep their objects in the bucket forever.

// retireLeftovers retires those of refs that are dead and that no pending job will retire.
// The job that resolved its marker has already recorded the deletion in the bucket.
func (a *Auditor) retireLeftovers(ctx context.Context, refs []catalog.LiveRef) error {
	var leftovers []catalog.Ref
	for i := range refs {
		r := &refs[i]
		if !r.Dead(r.LiveFrom) {
			continue
		}
		pending, err := a.retirementPending(ctx, &r.Ref)
		if err != nil {
			return err
		}
		if !pending {
			leftovers = append(leftovers, r.Ref)
		}
	}
	if len(leftovers) == 0 {
		return nil
	}
	if err := a.Catalog.ArmWatchers(ctx, leftovers); err != nil {
		return err
	}
	_, err := a.Catalog.RetireRefs(ctx, leftovers)
	return err
}

func (a *Auditor) retirementPending(ctx context.Context, r *catalog.Ref) (bool, error) {
	if pending, err := a.hasMarker(ctx, catalog.DutyTeardown, catalog.StreamID(r.StreamID)); err != nil || pending {
		return pending, err
	}
	return a.hasMarker(ctx, catalog.DutyReclaim, catalog.ChainID(r.Chain))
}

// retireSlotLeftovers checks the slot that blocks the deletion of a chain's later slots.
func (a *Auditor) retireSlotLeftovers(ctx context.Context, chain segment.Chain) error {
	row, err := a.Catalog.Chain(ctx, chain)
	if err != nil {
		return err
	}
	return a.retireLeftoversIn(ctx, segment.SlotKey(chain, row.Rewritten))
}

// retireOverdueLeftovers checks the slots of a chain whose settle has waited too long for a teardown.
func (a *Auditor) retireOverdueLeftovers(ctx context.Context, chain segment.Chain) error {
	prefix := catalog.ChainID(chain)
	markers, err := a.Catalog.MarkersOf(ctx, catalog.DutySettle, prefix, scanPage)
	if err != nil {
		return err
	}
	for _, m := range markers {
		if !strings.HasPrefix(m.ID, prefix) {
			break
		}
		if !strings.HasPrefix(m.LastError, retries.OverduePrefix) {
			continue
		}
		_, id, err := catalog.ParseSettleID(m.ID)
		if err != nil {
			return err
		}
		if err := a.retireLeftoversIn(ctx, segment.SlotKey(chain, id)); err != nil {
			return err
		}
	}
	return nil
}

func (a *Auditor) retireLeftoversIn(ctx context.Context, key string) error {
	refs, err := a.Catalog.Liveness(ctx, key)
	if err != nil {
		return err
	}
	return a.retireLeftovers(ctx, refs)
}
