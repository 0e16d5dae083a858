package journal

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
)

// PruneState applies and journals changes until prepare returns none. It stops without an error at a
// conflict, so it is for periodic work.
func PruneState(ctx context.Context, state catalog.StateStore, prepare func() ([]catalog.StateChange, error)) error {
	err := BatchRepeatable(ctx, func(ctx context.Context) error {
		for {
			changes, err := prepare()
			if err != nil {
				return err
			}
			if len(changes) == 0 {
				return nil
			}
			if _, err := state.UpdateState(ctx, changes...); err != nil {
				return err
			}
		}
	})
	if errors.Is(err, catalog.ErrConflict) {
		return nil // a later pass continues
	}
	return err
}
