package bucketindex

import (
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/rebuild"
)

// buildComplete returns an index in which the selected streams are known to be complete.
//
// Where the journal does not describe a shard's rows, only counting those of all its streams can show
// that. So an inconclusive index of some streams is built again from all objects.
func buildComplete(f backup.Filter, nextStep string, build func(backup.Filter) (*Index, error)) (*Index, error) {
	x, err := build(f)
	if err != nil {
		return nil, err
	}
	f.Narrow(x.Report)
	inconclusive := !x.Report.Verified && !slices.ContainsFunc(x.Report.Missing, rebuild.Missing.IsKnownLoss)
	if inconclusive && !f.SelectsAll() {
		if err := x.Close(); err != nil {
			return nil, err
		}
		x, err = build(backup.Filter{})
		if err != nil {
			return nil, err
		}
		f.Narrow(x.Report)
	}
	if doubt := x.Report.Doubt(); doubt != "" {
		return nil, errors.Join(fmt.Errorf("%w: %s; %s", ErrIncomplete, doubt, nextStep), x.Close())
	}
	return x, nil
}
