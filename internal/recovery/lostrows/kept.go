package lostrows

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// ErrKept marks the failure of a slot that no longer holds up its chain.
var ErrKept = errors.New("only this slot is kept")

// RepairedEvent records that a corrupt or missing object was verified to be valid again. Its subject is the key.
const RepairedEvent = "repaired"

// CopyDir is where a writer saves its copies of kept slots, within its directory.
const CopyDir = "kept"

// CopyPath returns the path of such a copy within the writer's directory.
func CopyPath(slot segment.Key) string { return path.Join(CopyDir, path.Base(slot.String())) }

// Keep lets a chain's cursors pass one of its slots. It can be repeated.
func Keep(ctx context.Context, cat catalog.Catalog, slot segment.Key, class segment.Class) error {
	return cat.Arm(ctx, catalog.DutyTrimCheck, slot.String(), class, 0)
}

// KeptBy returns the slot that a marker keeps, if it keeps one.
func KeptBy(duty catalog.Duty, id string) (segment.Key, bool) {
	if duty != catalog.DutyTrimCheck {
		return segment.Key{}, false
	}
	key, err := segment.ParseKey(id)
	return key, err == nil && key.Kind == segment.KeySlot
}

// MarkerGetter is the part of a catalog that reads one marker.
type MarkerGetter interface {
	Marker(ctx context.Context, d catalog.Duty, id string) (catalog.Marker, error)
}

// IsKept reports whether the slot with this key is kept.
func IsKept(ctx context.Context, cat MarkerGetter, key string) (bool, error) {
	_, err := cat.Marker(ctx, catalog.DutyTrimCheck, key)
	if errors.Is(err, catalog.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// ListKept returns the kept slots whose keys have a prefix, in order.
func ListKept(ctx context.Context, cat catalog.MarkerLister, prefix string) (kept []segment.Key, _ error) {
	for after := prefix; ; {
		page, err := cat.MarkersOf(ctx, catalog.DutyTrimCheck, after, catalog.MaxPage)
		if err != nil {
			return nil, fmt.Errorf("list the kept slots: %w", err)
		}
		for _, m := range page {
			after = m.ID
			if slot, ok := KeptBy(m.Duty, m.ID); ok && strings.HasPrefix(m.ID, prefix) {
				kept = append(kept, slot)
			}
		}
		if len(page) < catalog.MaxPage || !strings.HasPrefix(after, prefix) {
			return kept, nil
		}
	}
}

// RowOf returns a kept slot's row. A rebuilt catalog may have none.
func RowOf(ctx context.Context, cat catalog.SlotPager, slot segment.Key) (_ catalog.SlotRow, found bool, _ error) {
	rows, err := cat.Slots(ctx, slot.Chain, slot.ID, 1)
	if err != nil || len(rows) == 0 || rows[0].ID != slot.ID {
		return catalog.SlotRow{}, false, err
	}
	return rows[0], true, nil
}

// MergeAround is catalog.MergeTrimmed, except that the rows of kept slots stay as they are. kept is sorted.
func MergeAround(rows []catalog.SlotRow, kept []segment.ID) (merged []catalog.SlotRow) {
	start := 0
	for i := range rows {
		if _, isKept := slices.BinarySearch(kept, rows[i].ID); isKept {
			merged = append(append(merged, catalog.MergeTrimmed(rows[start:i])...), rows[i])
			start = i + 1
		}
	}
	return append(merged, catalog.MergeTrimmed(rows[start:])...)
}

// UndeletedError lists the slots that the store refused to delete.
type UndeletedError struct {
	Class segment.Class
	Keys  []string
	Err   error
}

func (e *UndeletedError) Error() string { return e.Err.Error() }

func (e *UndeletedError) Unwrap() error { return e.Err }
