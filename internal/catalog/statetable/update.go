package statetable

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/strandline/strandline/catalog"
)

// Update reads a JSON record, calls change, and stores the value unless the record has changed
// meanwhile. Otherwise it starts again as Retry does, so change may run more than once.
//
// The value of a missing record is zero. An unreadable record is catalog.ErrCorrupt, and is never
// overwritten. Nothing is stored if change fails or returns false. An attempt makes one read and
// at most one write.
func Update[T any](ctx context.Context, state catalog.StateStore, key string, change func(value *T, exists bool) (write bool, _ error)) error {
	return UpdateAll(ctx, state, []string{key}, func(_ int, value *T, exists bool) (bool, error) {
		return change(value, exists)
	})
}

// UpdateAll is Update for up to catalog.MaxPage distinct keys in one transaction. It passes change
// the index of each key. Only the records that it writes must be unchanged.
func UpdateAll[T any](ctx context.Context, state catalog.StateStore, keys []string, change func(i int, value *T, exists bool) (write bool, _ error)) error {
	return Retry(ctx, func() error {
		stored, err := GetStates(ctx, state, keys)
		if err != nil {
			return err
		}
		var changes []catalog.StateChange
		for i, key := range keys {
			record, exists := stored[key]
			var value T
			if err := Decode(record, &value); err != nil {
				return err
			}
			write, err := change(i, &value, exists)
			if err != nil {
				return err
			}
			if !write {
				continue
			}
			encoded, err := json.Marshal(&value)
			if err != nil {
				return fmt.Errorf("encode the state record %q: %w", key, err)
			}
			changes = append(changes, catalog.StateChange{Key: key, Value: encoded, Expect: record.Version})
		}
		if len(changes) == 0 {
			return nil
		}
		_, err = state.UpdateState(ctx, changes...)
		return err
	})
}
