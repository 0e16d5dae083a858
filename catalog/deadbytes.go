package catalog

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/strandline/strandline/segment"
)

// Markers that the auditor's gc duty serves in addition to its own. Earlier
// releases ignore them.
const (
	DutyDeadBytes Duty = "dead-bytes" // id: DeadBytes.ID
	DutyPurge     Duty = "purge"      // id: StreamID(stream id)
)

// ReleaseSlots, passed to AdvanceRewritten as consumerHoldMax, moves the cursor past
// all leading slots that no ref names and no settle is pending for, even if a consumer
// has not read them or the topology does not settle.
const ReleaseSlots int64 = math.MinInt64

// DeadBytes records that an object still stores deleted rows. It is kept in the ID of
// a DutyDeadBytes marker and never changes: an update arms a new marker, then resolves
// the old one. Readers merge the markers of one key, so concurrent updates cannot
// move a deadline back.
type DeadBytes struct {
	// Key is a settled object or a slot. Slots are deleted in order, so a slot's record
	// also covers the earlier slots of its chain.
	Key string `json:"key"`
	// Bytes is an estimate of the stored size of the deleted rows.
	Bytes int64 `json:"bytes"`
	// Since is when they were deleted or, if that is unknown, when an auditor first saw them.
	Since time.Time `json:"since"`
	// Deadline is when the object's live rows are moved so that it can be deleted.
	Deadline time.Time `json:"deadline"`
}

// A space sorts before every character of a key, which keeps a key's markers adjacent.
const deadBytesFormat = "%s %d %d %d"

// ID is the marker ID of the record. Times are rounded down to milliseconds.
func (d DeadBytes) ID() string {
	return fmt.Sprintf(deadBytesFormat, d.Key, d.Since.UnixMilli(), d.Deadline.UnixMilli(), d.Bytes)
}

// ParseDeadBytes is the inverse of DeadBytes.ID.
func ParseDeadBytes(id string) (DeadBytes, error) {
	var d DeadBytes
	var since, deadline int64
	_, err := fmt.Sscanf(id, deadBytesFormat, &d.Key, &since, &deadline, &d.Bytes)
	d.Since, d.Deadline = time.UnixMilli(since).UTC(), time.UnixMilli(deadline).UTC()
	if err != nil || d.Bytes < 0 || d.ID() != id {
		return DeadBytes{}, fmt.Errorf("%w: marker id %q is not a dead-bytes record", ErrCorrupt, id)
	}
	return d, nil
}

// DeadObject is the merged record of one key, and the markers it was read from.
type DeadObject struct {
	DeadBytes
	Markers []MarkerRef
}

// MarkerLister pages a duty's markers by ID. Every Catalog is one.
type MarkerLister interface {
	MarkersOf(ctx context.Context, d Duty, afterID string, limit int) ([]Marker, error)
}

// DeadObjects returns the records whose keys start with prefix, in key order.
func DeadObjects(ctx context.Context, c MarkerLister, prefix string) ([]DeadObject, error) {
	var out []DeadObject
	// Most prefixes match one record or none, so the first page is small.
	for after, limit := prefix, 4; ; limit = 1000 {
		page, err := c.MarkersOf(ctx, DutyDeadBytes, after, limit)
		if err != nil {
			return nil, fmt.Errorf("list dead bytes: %w", err)
		}
		for i := range page {
			if after = page[i].ID; !strings.HasPrefix(after, prefix) {
				return out, nil
			}
			d, err := ParseDeadBytes(after)
			if err != nil {
				continue // its own task fails, which status reports
			}
			if len(out) == 0 || out[len(out)-1].Key != d.Key {
				out = append(out, DeadObject{DeadBytes: d})
			}
			o := &out[len(out)-1]
			o.Bytes, o.Since, o.Deadline = max(o.Bytes, d.Bytes), earliest(o.Since, d.Since), earliest(o.Deadline, d.Deadline)
			o.Markers = append(o.Markers, page[i].MarkerRef)
		}
		if len(page) < limit {
			return out, nil
		}
	}
}

// DeadObjectAt returns the record of one key. It has no Markers if there is none.
func DeadObjectAt(ctx context.Context, c MarkerLister, key string) (DeadObject, error) {
	found, err := DeadObjects(ctx, c, key+" ")
	if err != nil || len(found) == 0 {
		return DeadObject{}, err
	}
	return found[0], nil
}

// DeadTotals summarises the deleted rows that are still stored.
type DeadTotals struct {
	Bytes            int64     `json:"bytes"`
	Objects          int       `json:"objects"`
	OldestAgeSeconds float64   `json:"oldest_age_seconds"`
	NextDeadline     time.Time `json:"next_deadline,omitzero"`
}

// SumDead totals records as of now, by the catalog's clock.
func SumDead(objects []DeadObject, now time.Time) DeadTotals {
	t := DeadTotals{Objects: len(objects)}
	for i := range objects {
		o := &objects[i]
		t.Bytes += o.Bytes
		t.OldestAgeSeconds = max(t.OldestAgeSeconds, now.Sub(o.Since).Seconds())
		t.NextDeadline = earliest(t.NextDeadline, o.Deadline)
	}
	return t
}

func earliest(a, b time.Time) time.Time {
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}

// NamedThrough is the last slot in which to look for RewrittenInput.Named.
func (in *RewrittenInput) NamedThrough() segment.ID {
	if in.Release {
		return in.Row.AbsorbedEnd
	}
	return in.Row.WatermarkSegment
}
