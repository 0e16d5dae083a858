package statetable

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
)

// Load reads and decodes a JSON record. If there is none, the version is 0 and into is unchanged.
func Load[T any](ctx context.Context, state catalog.StateStore, key string, into *T) (version int64, _ error) {
	r, err := state.GetState(ctx, key)
	if errors.Is(err, catalog.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read the state record %q: %w", key, err)
	}
	return r.Version, Decode(r, into)
}

// Decode decodes a JSON record. It ignores one of version 0, which means that the record is missing.
func Decode[T any](r catalog.StateRecord, into *T) error {
	if r.Version != 0 && json.Unmarshal(r.Value, into) != nil {
		return Unreadable(r.Key)
	}
	return nil
}

// Unreadable returns the catalog.ErrCorrupt for a record that cannot be decoded. It quotes no part
// of the value, which may be secret.
func Unreadable(key string) error {
	return fmt.Errorf("%w: state record %q is unreadable; if a newer strandline wrote it, upgrade this process", catalog.ErrCorrupt, key)
}
