package snapshot

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// Bucket is one bucket of the source. The first of a class is its primary.
type Bucket struct {
	Class string `json:"class"`
	Name  string `json:"name"`
}

// Object is one version of an object in the source.
type Object struct {
	Bucket int // an index of Snapshot.Buckets
	Key    string
	Size   int64
	ETag   string
}

// Compare orders objects by key, and then by bucket.
func Compare(a, b Object) int {
	return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Bucket, b.Bucket))
}

// Snapshot is a list of objects from which a rebuild recovers a consistent deployment.
type Snapshot struct {
	Deployment segment.UUID
	Generation uint32
	Witness    witness.Mark
	// Began is the snapshot's moment. It has every live row uploaded, and every delete acknowledged, before then.
	Began time.Time
	// MirroredSince is the earliest time of a row that may be only in the mirror, or zero. It is not stored.
	MirroredSince time.Time
	// MirrorKeys are the sorted key objects that had no proof of a clean stop. They are not among Objects.
	MirrorKeys []string
	Buckets    []Bucket // the primary of the standard class comes first
	Objects    []Object // sorted by Compare
}

// Bytes is the total size of the objects.
func (s *Snapshot) Bytes() (sum int64) {
	for i := range s.Objects {
		sum += s.Objects[i].Size
	}
	return sum
}

// Find returns the object with a key in a bucket.
func (s *Snapshot) Find(bucket int, key string) (Object, bool) {
	i, found := slices.BinarySearchFunc(s.Objects, Object{Bucket: bucket, Key: key}, Compare)
	if !found {
		return Object{}, false
	}
	return s.Objects[i], true
}

// Parsed returns the fields of the object's key. They are zero if this release does not know its form.
func (o Object) Parsed() segment.Key {
	key, _ := segment.ParseKey(o.Key)
	return key
}

// StoresRows reports whether a key is that of a slot, a stream object or a pack.
func StoresRows(key string) bool {
	return strings.HasPrefix(key, segment.SegPrefix) || strings.HasPrefix(key, segment.ObjPrefix) || strings.HasPrefix(key, segment.PackPrefix)
}
