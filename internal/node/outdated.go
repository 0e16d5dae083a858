package node

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/advice"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// outdatedTime bounds how long an unreachable bucket delays a start for each check.
	outdatedTime = 10 * time.Second
	// outdatedSteps multiplies the usual allowance for a slow bucket. A check can read a round of
	// witness objects twice, and looks up a slot of each chain.
	outdatedSteps = 8
)

// outdatedLimit grows with the delays that the preceding check of the bucket's identity has measured.
func (n *Node) outdatedLimit() time.Duration {
	d := n.measuredDelays()
	return d.ForCatalog(outdatedTime) + outdatedSteps*d.ForBucket(0)
}

// RefuseOutdated fails if the first standard bucket is a copy from before the catalog's last
// changes. An inconclusive check passes, because a writer must restart during an outage.
func (n *Node) RefuseOutdated(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, n.outdatedLimit())
	defer cancel()
	store := n.Classes[string(segment.ClassStandard)].First()
	evidence, err := n.outdated(ctx, store)
	if err != nil {
		n.log().Warn("skipped the check that the bucket is not an outdated copy; if the bucket was moved or restored, restart to repeat it", "store", store.Name(), "error", err)
	}
	if evidence == "" {
		return nil
	}
	return advice.Errorf("%w: %s is an outdated copy of the bucket: %s; set %s to the bucket that was used last, such as the --to of migrate-bucket; "+
		"if only this copy is left, run strandline rebuild, which drops the later changes", check.ErrNotMine, store.Name(), evidence, advice.Store)
}

// refuseOtherCopy fails if the catalog was rebuilt from another copy of the bucket. A rebuild marks
// the bucket before it creates the catalog, so otherwise the bucket's generation is never lower.
func (n *Node) refuseOtherCopy(ctx context.Context) error {
	generation, err := catalog.Generation(ctx, n.Direct)
	set := n.Classes[string(segment.ClassStandard)]
	if err != nil || generation == 0 || len(set) == 0 || isAway(set.First()) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, n.outdatedLimit())
	defer cancel()
	stamp, _, found, err := check.Stamp(ctx, set.First())
	var mark witness.Mark
	if err == nil && found && stamp.Generation < generation {
		if mark, err = witness.Read(ctx, n.Classes); err == nil && mark.Generation < generation {
			return advice.Errorf("%w: the catalog was rebuilt from another copy of the bucket (generation %d, but %s has %d); set %s to that copy, or run strandline rebuild on this one",
				check.ErrNotMine, generation, set.First().Name(), stamp.Generation, advice.Store)
		}
	}
	if err != nil { // as in RefuseOutdated, an inconclusive check passes
		n.log().Warn("skipped the check that the catalog was rebuilt from this bucket; if the bucket has other copies, restart to repeat it", "store", set.First().Name(), "error", err)
	}
	return nil
}

// outdated returns its evidence, or "". The bucket's witness lags the catalog's by at most one mark,
// after a crash. A missing slot alone is damage, which must not prevent a start. So the evidence is
// a greater lag, or both together. A bucket without a witness, such as a replica, gives none.
func (n *Node) outdated(ctx context.Context, store *objstore.Store) (string, error) {
	page, err := n.Direct.ListState(ctx, witness.StateKey, "", 1)
	if err != nil || len(page.Records) == 0 || page.Records[0].Key != witness.StateKey {
		return "", err
	}
	committed, err := witness.Decode(page.Records[0].Value)
	if err != nil {
		return "", err
	}
	published, err := witness.Read(ctx, n.Classes)
	switch {
	case err != nil, published.Count == 0, published.Generation != committed.Generation, published.Count >= committed.Count:
		return "", err
	case committed.Count-published.Count > 1:
		return fmt.Sprintf("it lacks changes that the catalog records (witness %d, the catalog is at %d)", published.Count, committed.Count), nil
	}
	key, err := n.missingLastSlot(ctx, store)
	if key == "" {
		return "", err
	}
	// A slot is deleted only after a new mark is published, which may have happened meanwhile.
	if now, err := witness.Read(ctx, n.Classes); err != nil || now != published {
		return "", err
	}
	return "it lacks " + key, nil
}

// missingLastSlot returns the key of a chain's newest slot that the standard bucket should have and lacks.
func (n *Node) missingLastSlot(ctx context.Context, store *objstore.Store) (string, error) {
	tops, err := n.Direct.Topologies(ctx)
	if err != nil {
		return "", err
	}
	classes := map[segment.Epoch]segment.Class{}
	for _, top := range tops {
		classes[top.Epoch] = top.Class
	}
	chains, err := n.Direct.Chains(ctx)
	if err != nil {
		return "", err
	}
	var keys []string
	for _, row := range chains {
		if classes[row.Epoch] != segment.ClassStandard || row.AbsorbedEnd <= max(row.Condemned, 1) {
			continue
		}
		keys = append(keys, segment.SlotKey(row.Chain, row.AbsorbedEnd-1))
	}
	return anyMissing(ctx, store, keys)
}
