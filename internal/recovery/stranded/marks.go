package stranded

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// OwnMarks changes a holder's marks. Its deletes are conditional, because one that the database applies
// late must not remove a newer mark. The zero value is ready, and not safe for concurrent use.
type OwnMarks struct{ versions map[string]int64 }

// Update applies an unconditional change.
func (o *OwnMarks) Update(ctx context.Context, state catalog.StateStore, change catalog.StateChange) error {
	if change.Delete {
		return o.remove(ctx, state, change)
	}
	stored, err := state.UpdateState(ctx, change)
	if err != nil {
		return err
	}
	if o.versions == nil {
		o.versions = map[string]int64{}
	}
	for _, r := range stored {
		o.versions[change.Key] = r.Version
	}
	return nil
}

func (o *OwnMarks) remove(ctx context.Context, state catalog.StateStore, change catalog.StateChange) error {
	change.Expect = o.versions[change.Key]
	return statetable.Retry(ctx, func() error {
		if change.Expect == 0 {
			current, err := state.GetState(ctx, change.Key)
			if errors.Is(err, catalog.ErrNotFound) {
				return nil
			}
			if err != nil {
				return err
			}
			change.Expect = current.Version
		}
		_, err := state.UpdateState(ctx, change)
		change.Expect = 0 // a further attempt reads the version
		return err
	})
}
