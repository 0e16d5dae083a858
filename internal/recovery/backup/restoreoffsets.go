package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/objstore"
)

// unusedMirrorKey names a mirror key that encrypts nothing. The auditor deletes it after the rebuild.
func unusedMirrorKey() string { return mirror.KeyObject(mirror.PlaceholderKey()) }

// ReserveOffsets makes every partition skip 2^32 offsets in the next rebuild, even if that is repeated.
// A mirror key without a proof means that acknowledged records may be missing from the bucket.
func ReserveOffsets(ctx context.Context, classes objstore.Classes) error {
	store, err := mirror.KeyStore(classes)
	if err != nil {
		return err
	}
	key := [33]byte{1} // the format version and a secret of zeros
	return putUnlessExists(ctx, store, unusedMirrorKey(), key[:])
}

func putUnlessExists(ctx context.Context, store *objstore.Store, key string, body []byte) error {
	_, err := store.PutOnce(ctx, key, body, nil)
	if err != nil && !errors.Is(err, objstore.ErrExists) {
		return fmt.Errorf("write to %s: %w", store.Name(), err)
	}
	return nil
}
