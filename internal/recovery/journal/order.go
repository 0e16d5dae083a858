package journal

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// In PostgreSQL, entry numbers come from a sequence, which logical replication does not copy.
// An earlier release that ran after such a move numbered new entries below old ones, and
// overwrote the catalog's record of the highest number. Only the bucket still has it.

// orderedKey exists once the catalog's numbers are known to be above those in the bucket.
const orderedKey = statetable.Journal + "ordered"

// ensureOrder repairs the numbering once per catalog. It also makes a checkpoint due, which
// replaces the entries that were numbered too low.
func (j *Journal) ensureOrder(ctx context.Context) error {
	if j.ordered.Load() || j.store == nil || !j.cat.Server().HasSequence() {
		return nil
	}
	err := j.repairOrder(ctx)
	j.ordered.Store(err == nil)
	return err
}

func (j *Journal) repairOrder(ctx context.Context) error {
	if _, err := j.cat.GetState(ctx, orderedKey); !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	changes := []catalog.StateChange{{Key: orderedKey, Expect: catalog.AnyVersion}}
	last, err := lastNumber(ctx, j.cat)
	if err != nil {
		return err
	}
	if last > 0 { // otherwise this catalog has written no entry
		highest, err := j.highestNumber(ctx)
		if err != nil {
			return err
		}
		if err := j.cat.Server().RaiseStateVersion(ctx, int64(highest)); err != nil {
			return err
		}
		changes = append(changes, catalog.StateChange{Key: progressKey, Expect: catalog.AnyVersion, Delete: true})
	}
	_, err = j.cat.UpdateState(ctx, changes...)
	return err
}

// highestNumber returns the highest entry number of the catalog's generation in the bucket.
func (j *Journal) highestNumber(ctx context.Context) (highest uint64, err error) {
	generation, err := catalog.Generation(ctx, j.cat)
	if err != nil {
		return 0, err
	}
	records, _, err := j.list(ctx)
	for i := range records {
		if k, err := segment.ParseKey(records[i].Key); err == nil && k.Revision == generation {
			highest = max(highest, k.N)
		}
	}
	return highest, err
}
