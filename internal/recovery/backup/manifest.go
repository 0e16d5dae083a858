package backup

import (
	"fmt"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/segment"
)

const (
	idTimeLayout  = "20060102T150405.000Z"
	idRandomBytes = 6
)

// Manifest is a snapshot whose objects are all in the destination.
type Manifest struct {
	snapshot.Snapshot
	ID       string
	Base     string // the ID of the full manifest that it is stored against, or empty
	Finished time.Time
	// CopiedObjects and CopiedBytes count what its round transferred.
	CopiedObjects int
	CopiedBytes   int64
	Damaged       []Damage
	// Incomplete is why the round could not show that the snapshot has every row, or empty.
	Incomplete string
	// CompleteAsOf is zero if the snapshot is incomplete, or if a release that did not check it wrote it.
	CompleteAsOf time.Time

	expected []string // see rebuild.Report.Expected
	links    manifestLinks
}

// Damage is an object that was corrupt in the source.
type Damage struct {
	Key    string `json:"key"`
	Reason string `json:"reason"`
	// Replaced means that the snapshot has another copy. Otherwise it has the corrupt bytes, or lacks the object.
	Replaced bool `json:"replaced"`
}

// Summary is a manifest without its list of objects.
type Summary struct {
	ID            string            `json:"id"`
	Base          string            `json:"base,omitempty"`
	Deployment    segment.UUID      `json:"deployment"`
	Generation    uint32            `json:"generation"`
	Began         time.Time         `json:"began"`
	Finished      time.Time         `json:"finished"`
	Buckets       []snapshot.Bucket `json:"buckets"`
	Objects       int               `json:"objects"`
	Bytes         int64             `json:"bytes"`
	CopiedObjects int               `json:"copied_objects"`
	CopiedBytes   int64             `json:"copied_bytes"`
	Damaged       []Damage          `json:"damaged,omitempty"`
	Incomplete    string            `json:"incomplete,omitempty"`
	CompleteAsOf  time.Time         `json:"complete_as_of,omitzero"`
}

// Summary describes the manifest.
func (m *Manifest) Summary() Summary {
	return Summary{
		ID: m.ID, Base: m.Base, Deployment: m.Deployment, Generation: m.Generation,
		Began: m.Began.UTC(), Finished: m.Finished.UTC(), Buckets: m.Buckets,
		Objects: len(m.Objects), Bytes: m.Bytes(),
		CopiedObjects: m.CopiedObjects, CopiedBytes: m.CopiedBytes, Damaged: m.Damaged,
		Incomplete: m.Incomplete, CompleteAsOf: m.CompleteAsOf,
	}
}

// Entry returns the manifest as a listing shows it.
func (m *Manifest) Entry() Entry {
	began, _ := timeOfID(m.ID)
	return Entry{ID: m.ID, Began: began, Base: m.Base}
}

// Entry is what the key of a manifest shows.
type Entry struct {
	ID    string
	Began time.Time // rounded down to a millisecond
	Base  string    // the ID of the full manifest that it needs, or empty
}

// Key is the manifest's key in the destination.
func (e Entry) Key() string {
	if e.Base == "" {
		return SnapshotsPrefix + e.ID + ".full"
	}
	return SnapshotsPrefix + e.ID + "." + e.Base + ".diff"
}

// parseEntry is the inverse of Entry.Key.
func parseEntry(key string) (Entry, bool) {
	parts := strings.Split(strings.TrimPrefix(key, SnapshotsPrefix), ".")
	began, valid := timeOfID(parts[0])
	e := Entry{ID: parts[0], Began: began}
	if valid && len(parts) == 3 {
		e.Base = parts[1]
		_, valid = timeOfID(e.Base)
	}
	return e, valid && e.Key() == key
}

// NewID returns the ID of a snapshot. IDs sort by time.
func NewID(began time.Time, random segment.UUID) string {
	moment := strings.Replace(began.UTC().Format(idTimeLayout), ".", "-", 1)
	return fmt.Sprintf("%s-%x", moment, random[len(random)-idRandomBytes:])
}

func timeOfID(id string) (time.Time, bool) {
	if len(id) != len(idTimeLayout)+1+2*idRandomBytes {
		return time.Time{}, false
	}
	began, err := time.Parse(idTimeLayout, strings.Replace(id[:len(idTimeLayout)], "-", ".", 1))
	return began, err == nil
}
