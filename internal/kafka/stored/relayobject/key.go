package relayobject

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Prefix is the folder of all relay objects.
const Prefix = "relay/"

// Life is how long a relay object is kept. It is far longer than Kafka clients wait for a response.
const Life = 5 * time.Minute

// ID identifies a relay object. It holds no time, so a writer's clock cannot affect cleanup.
type ID [16]byte

// NewID returns a random ID.
func NewID() ID {
	var id ID
	_, _ = rand.Read(id[:]) // never fails
	return id
}

// Key returns the object's key. Every ID gives a valid key under Prefix.
func (id ID) Key() string { return Prefix + hex.EncodeToString(id[:]) }

// Parse is the inverse of Key. It reports false for any other key, even one under Prefix.
func Parse(key string) (ID, bool) {
	var id ID
	digits, ok := strings.CutPrefix(key, Prefix)
	if !ok || len(digits) != hex.EncodedLen(len(id)) {
		return ID{}, false
	}
	if _, err := hex.Decode(id[:], []byte(digits)); err != nil || id.Key() != key {
		return ID{}, false
	}
	return id, true
}

// IsKey reports whether key names a relay object.
func IsKey(key string) bool {
	_, ok := Parse(key)
	return ok
}

// Store returns the one bucket that writers upload relay objects to: the first of the standard class.
func Store(classes objstore.Classes) (*objstore.Store, error) {
	set, err := classes.Set(string(segment.ClassStandard))
	if err != nil {
		return nil, fmt.Errorf("find the bucket for relay objects: %w", err)
	}
	return set.First(), nil
}
