package txn

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// reportKeys is followed by a writer's lowest shard, so the records need no cleanup.
const reportKeys = statetable.Transactions + "owners/"

// Report tells the coordinators which transactions a writer can serve.
type Report struct {
	Epoch segment.Epoch `json:"epoch"`
	// Terms has all the writer's shards, and Working those that can acknowledge records.
	Terms   map[segment.Shard]segment.Term `json:"terms"`
	Working []segment.Shard                `json:"working,omitempty"`
	// Stalled has the transactions whose producers are waiting for this writer.
	Stalled []Number `json:"stalled,omitempty"`

	At time.Time `json:"-"` // by the catalog's clock
}

// Put returns the change that stores r, which must have a shard.
func (r *Report) Put() catalog.StateChange {
	lowest := slices.Min(slices.Collect(maps.Keys(r.Terms)))
	return put(fmt.Sprintf("%s%d", reportKeys, lowest), r, catalog.AnyVersion)
}

// ReadReports returns the reports of an epoch, including those of former owners.
func ReadReports(ctx context.Context, state catalog.StateStore, epoch segment.Epoch) (reports []Report, _ error) {
	records, err := catalog.AllState(ctx, state, reportKeys)
	if err != nil {
		return nil, err
	}
	for _, record := range records {
		r, err := decode[Report](record)
		if err != nil {
			return nil, err
		}
		if r.Epoch == epoch {
			r.At = record.Updated
			reports = append(reports, r)
		}
	}
	return reports, nil
}
