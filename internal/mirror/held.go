package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

// HeldState is the state record in which a rebuild lists the keys of rows that it could not
// publish. The auditor keeps those keys until an operator accepts the loss.
const HeldState = statetable.Rebuild + "mirror-keys"

// HeldKeys returns the keys in the HeldState record, and its version. Both are zero if there is none.
func HeldKeys(ctx context.Context, state catalog.StateStore) (ids []mirrortable.KeyID, version int64, err error) {
	record, err := state.GetState(ctx, HeldState)
	if errors.Is(err, catalog.ErrNotFound) {
		return nil, 0, nil
	}
	if err == nil {
		err = json.Unmarshal(record.Value, &ids)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("read the state record %s: %w", HeldState, err)
	}
	return ids, record.Version, nil
}
