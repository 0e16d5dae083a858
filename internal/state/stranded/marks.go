package stranded

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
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
	for change.Expect = o.versions[change.Key]; ; {
		if change.Expect != 0 {
			if _, err := state.UpdateState(ctx, change); !errors.Is(err, catalog.ErrConflict) {
				return err
			}
		}
		current, err := state.GetState(ctx, change.Key)
		if errors.Is(err, catalog.ErrNotFound) {
			return nil
		} else if err != nil {
			return err
		}
		change.Expect = current.Version
	}
}
