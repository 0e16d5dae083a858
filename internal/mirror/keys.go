package mirror

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"

	"github.com/strandline/strandline/internal/mirrortable"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// KeyPrefix is where the key objects are, in the bucket that KeyStore returns.
const KeyPrefix = segment.MetaPrefix + "mirror/"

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

// KeyObject returns the name of a key's object.
func KeyObject(id mirrortable.KeyID) string { return KeyPrefix + id.String() }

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
	object := make([]byte, 1+secretBytes)
	object[0] = formatVersion
	_, _ = rand.Read(object[1:]) // never fails
	if _, err := store.PutOnce(ctx, KeyObject(id), object, nil); err != nil {
		return nil, fmt.Errorf("store a mirror key: %w", err)
	}
	// A crash here leaves an object that protects nothing. The auditor deletes it.
	if err := table.RegisterKey(ctx, id); err != nil {
		return nil, fmt.Errorf("register a mirror key: %w", err)
	}
	return parseKey(id, object)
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
