package mirror

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"

	"github.com/google/uuid"

	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// KeyPrefix is where the key objects are, in the bucket that KeyStore returns.
const KeyPrefix = segment.MirrorPrefix

const (
	formatVersion = 1
	secretBytes   = 32
	// cachedKeys is a few keys for each writer of a large deployment.
	cachedKeys = 1024
)

// Key encrypts and decrypts pieces.
type Key struct {
	ID   mirrortable.KeyID
	aead cipher.AEAD
}

// PlaceholderKey is the ID of the key that a restore stores to reserve offsets. It encrypts nothing.
func PlaceholderKey() mirrortable.KeyID { return mirrortable.KeyID([]byte("restored backup.")) }

// KeyObject returns the name of a key's object.
func KeyObject(id mirrortable.KeyID) string { return KeyPrefix + id.String() }

// KeyOfObject is the inverse of KeyObject. It reports false for any other object.
func KeyOfObject(object string) (mirrortable.KeyID, bool) {
	k, err := segment.ParseKey(object)
	if err != nil || k.Kind != segment.KeyMirror {
		return mirrortable.KeyID{}, false
	}
	id, err := uuid.Parse(k.Probe)
	return id, err == nil
}

// StoredKeys lists the keys in the bucket, registered or not.
func StoredKeys(ctx context.Context, classes objstore.Classes) ([]mirrortable.KeyID, error) {
	store, err := KeyStore(classes)
	if err != nil {
		return nil, err
	}
	var ids []mirrortable.KeyID
	for info, err := range store.ListSorted(ctx, KeyPrefix) {
		if err != nil {
			return nil, fmt.Errorf("list the mirror keys: %w", err)
		}
		if id, ok := KeyOfObject(info.Key); ok {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

// KeyStore returns the bucket that holds the keys.
func KeyStore(classes objstore.Classes) (*objstore.Store, error) {
	set, err := classes.Set(string(segment.ClassStandard))
	if err != nil {
		return nil, fmt.Errorf("find the bucket of the mirror keys: %w", err)
	}
	return set.First(), nil
}

// CreateKey stores a new random key in the bucket and registers it.
func CreateKey(ctx context.Context, table mirrortable.Store, classes objstore.Classes, id mirrortable.KeyID) (*Key, error) {
	store, err := KeyStore(classes)
	if err != nil {
		return nil, err
	}
	object := newKeyObject()
	if _, err := store.PutOnce(ctx, KeyObject(id), object, nil); err != nil {
		return nil, fmt.Errorf("store a mirror key: %w", err)
	}
	// A crash here leaves an object that protects nothing. The auditor deletes it.
	if err := table.RegisterKey(ctx, id); err != nil {
		return nil, fmt.Errorf("register a mirror key: %w", err)
	}
	// If this process stalled before it registered the key, the auditor may have deleted it.
	if _, err := store.Head(ctx, KeyObject(id)); err != nil {
		return nil, fmt.Errorf("confirm a new mirror key: %w", err)
	}
	return parseKey(id, object)
}

func newKeyObject() []byte {
	object := make([]byte, 1+secretBytes)
	object[0] = formatVersion
	_, _ = rand.Read(object[1:]) // never fails
	return object
}

func parseKey(id mirrortable.KeyID, object []byte) (*Key, error) {
	if len(object) != 1+secretBytes || object[0] != formatVersion {
		return nil, fmt.Errorf("%w: %s is not a key", ErrDamaged, KeyObject(id))
	}
	block, err := aes.NewCipher(object[1:])
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return &Key{ID: id, aead: aead}, err
}

// Keyring fetches keys and keeps them in memory. It is safe for concurrent use.
type Keyring struct {
	classes objstore.Classes

	mu   sync.Mutex
	keys map[mirrortable.KeyID]*Key
}

// NewKeyring returns an empty keyring for a deployment's buckets.
func NewKeyring(classes objstore.Classes) *Keyring {
	return &Keyring{classes: classes, keys: make(map[mirrortable.KeyID]*Key)}
}

// Open returns the bytes of a piece. It returns ErrDamaged if the piece or its key is corrupt, or
// the key is missing.
func (r *Keyring) Open(ctx context.Context, p *mirrortable.Piece) ([]byte, error) {
	key, err := r.key(ctx, p.Key)
	if err != nil {
		return nil, err
	}
	return key.open(p)
}

// CheckKey returns ErrDamaged if a key is missing or corrupt.
func (r *Keyring) CheckKey(ctx context.Context, id mirrortable.KeyID) error {
	_, err := r.key(ctx, id)
	return err
}

func (r *Keyring) key(ctx context.Context, id mirrortable.KeyID) (*Key, error) {
	r.mu.Lock()
	key := r.keys[id]
	r.mu.Unlock()
	if key != nil {
		return key, nil
	}
	key, err := r.fetch(ctx, id)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.keys) >= cachedKeys {
		clear(r.keys)
	}
	r.keys[id] = key
	return key, nil
}

func (r *Keyring) fetch(ctx context.Context, id mirrortable.KeyID) (*Key, error) {
	store, err := KeyStore(r.classes)
	if err != nil {
		return nil, err
	}
	object, _, err := store.ReadAll(ctx, KeyObject(id), 4096)
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrCorrupt) {
		return nil, fmt.Errorf("%w: key %s is missing or corrupt in %s", ErrDamaged, KeyObject(id), store.Name())
	}
	if err != nil {
		return nil, fmt.Errorf("fetch a mirror key: %w", err)
	}
	return parseKey(id, object)
}
