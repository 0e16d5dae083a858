package cleaned

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

const (
	// Keys starts the keys of Progress records. They hold no name that a purge would have to erase.
	Keys = statetable.Cleaned + "p/"
	// BegunKey exists once a row may have been cleaned. Writers check for any record of its family.
	BegunKey = statetable.Cleaned + "excluded"
)

// Progress is the record of one partition. The zero value means that nothing is cleaned.
type Progress struct {
	// Through is the position up to which no key occurs twice. Later rows are dirty.
	Through segment.Pos `json:"through,omitzero"`
	// Offset follows the last record up to Through.
	Offset int64 `json:"offset,omitempty"`
	// At is when the last cleaning ended.
	At time.Time `json:"at,omitzero"`
	// DueSince is when the pending cleaning became due, or zero.
	DueSince time.Time `json:"due_since,omitzero"`

	// RestBytes estimates the dirty part of the ref that contains Through.
	RestBytes int64 `json:"rest_bytes,omitempty"`
	// DirtySince is no later than when the first dirty row was seen.
	DirtySince time.Time `json:"dirty_since,omitzero"`
	// Seen dates the dirty rows of a topic with a minimum lag, oldest first.
	Seen []Sighting `json:"seen,omitempty"`
	// Searched covers dirty rows that include no tombstone.
	Searched Sighting `json:"searched,omitzero"`
	// Stopped is where a cleaning should have ended that an open transaction stopped.
	Stopped Sighting `json:"stopped,omitzero"`
	// Tombstones are waiting to expire, oldest first.
	Tombstones []Tombstones `json:"tombstones,omitempty"`
	// Expired is the position up to which tombstones may be removed, and Removed how far they were.
	Expired segment.Pos `json:"expired,omitzero"`
	Removed segment.Pos `json:"removed,omitzero"`

	// Version is that of the state record.
	Version int64 `json:"-"`
}

// Sighting is a partition's last row at some time.
type Sighting struct {
	Last segment.Pos `json:"last"`
	At   time.Time   `json:"at"`
}

// Key returns the key of a partition's record.
func Key(topicID string, partition int32) string {
	return Keys + topicID + "/" + strconv.Itoa(int(partition))
}

// TopicID is the inverse of Key.
func TopicID(key string) string {
	return strings.TrimPrefix(key[:strings.LastIndexByte(key, '/')], Keys)
}

// Load returns the progress for each key, with one query.
func Load(ctx context.Context, state catalog.StateStore, keys []string) ([]Progress, error) {
	found, err := statetable.GetStates(ctx, state, keys)
	if err != nil {
		return nil, fmt.Errorf("read the progress of cleaning: %w", err)
	}
	out := make([]Progress, len(keys))
	for i, key := range keys {
		out[i] = decode(found[key])
	}
	return out, nil
}

// decode treats an invalid record as a missing one, since starting again is always safe.
func decode(r catalog.StateRecord) (p Progress) {
	if json.Unmarshal(r.Value, &p) != nil {
		p = Progress{}
	}
	p.Version = r.Version
	return p
}

// Totals summarises the partitions that have a record.
type Totals struct {
	Partitions int `json:"partitions"`
	// Due partitions are waiting to be cleaned, the first for BehindSeconds.
	Due           int     `json:"due"`
	BehindSeconds float64 `json:"behind_seconds"`
}

// Add counts one partition.
func (t *Totals) Add(p *Progress, now time.Time) {
	if p.Version != 0 {
		t.Partitions++
	}
	if !p.DueSince.IsZero() {
		t.Due++
		t.BehindSeconds = max(t.BehindSeconds, now.Sub(p.DueSince).Seconds())
	}
}

// Sum reads every record.
func Sum(ctx context.Context, state catalog.StateStore, now time.Time) (t Totals, _ error) {
	records, err := catalog.AllState(ctx, state, Keys)
	for _, r := range records {
		t.Add(new(decode(r)), now)
	}
	return t, err
}
