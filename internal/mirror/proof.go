package mirror

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/objstore"
)

// A key in the bucket tells a rebuild that rows may exist only in the lost catalog. A writer that stops
// cleanly therefore stores a proof for each of its keys: every row under that key is published. The last
// writer to stop also does so for the keys of writers that have been replaced.
//
// No writer of any release uses another's key, and each stores its own before it mirrors a row. So a
// later owner ends the clean state without knowing of proofs. A proof is itself an unused key, whose ID
// is derived from the other's. Auditors of any release delete it like a key, and it is the younger one.

// proofPrefix starts the ID of a proof. Its last byte makes the UUID's version 8, which no random key has.
const proofPrefix = "closed\x80"

func proofOf(key mirrortable.KeyID) (proof mirrortable.KeyID) {
	sum := sha256.Sum256(key[:])
	n := copy(proof[:], proofPrefix)
	copy(proof[n:], sum[:])
	return proof
}

// proofObject is a key of zeros, which encrypts nothing. Several writers can store one proof, and a
// name in the bucket must always get the same bytes.
func proofObject() []byte { return append([]byte{formatVersion}, make([]byte, secretBytes)...) }

// IsProof reports whether an ID is that of a proof.
func IsProof(id mirrortable.KeyID) bool { return bytes.HasPrefix(id[:], []byte(proofPrefix)) }

// ProvePublished stores a proof for each of the keys that is still in the bucket. Every row under them
// must be published, or covered by a journaled gap in offsets, and no writer may use them again.
func ProvePublished(ctx context.Context, table mirrortable.Store, classes objstore.Classes, keys []mirrortable.KeyID) error {
	store, err := KeyStore(classes)
	if err != nil {
		return err
	}
	stored, err := StoredKeys(ctx, classes)
	if err != nil {
		return err
	}
	stored = slices.DeleteFunc(stored, func(id mirrortable.KeyID) bool { return !slices.Contains(keys, id) })
	for _, id := range stored {
		_, err := store.PutOnce(ctx, KeyObject(proofOf(id)), proofObject(), nil)
		if err != nil && !errors.Is(err, objstore.ErrExists) { // writers that stop together may store the same proof
			return fmt.Errorf("store the proof of a clean stop: %w", err)
		}
	}
	// The proofs count from here on, even if the catalog is already lost. The auditor's sweep deletes
	// any that are not registered.
	for _, id := range stored {
		if err := table.RegisterKey(ctx, proofOf(id)); err != nil {
			return fmt.Errorf("the proof of a clean stop is stored, but not scheduled for deletion: %w", err)
		}
	}
	return nil
}

// UnprovenKeys returns the registered keys that have no registered proof.
func UnprovenKeys(status *mirrortable.Status) (keys []mirrortable.Key) {
	for _, key := range status.Keys {
		if _, proven := status.Key(proofOf(key.ID)); !proven && !IsProof(key.ID) {
			keys = append(keys, key)
		}
	}
	return keys
}

// AllPublished reports whether a listing of KeyPrefix has a proof for each of its keys.
func AllPublished(objects []string) bool { return len(UnprovenObjects(objects)) == 0 }

// UnprovenObjects returns the keys in a listing of KeyPrefix that have no proof, in any order.
func UnprovenObjects(objects []string) (unproven []string) {
	listed := make(map[mirrortable.KeyID]bool, len(objects))
	for _, object := range objects {
		if id, ok := KeyOfObject(object); ok {
			listed[id] = true
		}
	}
	for id := range listed {
		if !IsProof(id) && !listed[proofOf(id)] {
			unproven = append(unproven, KeyObject(id))
		}
	}
	return unproven
}
