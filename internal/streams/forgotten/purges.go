package forgotten

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

const purgeKeys = statetable.Rebuild + "purged/"

// RecordPurges must precede the removal of the streams and of their purge markers.
func RecordPurges(ctx context.Context, cat catalog.Catalog, streams []catalog.Stream) error {
	entries := make([]logEntry, len(streams))
	for i := range streams {
		entries[i] = logEntry{Name: HashOf(streams[i].Name), Before: streams[i].LiveFrom}
	}
	if err := addEntries(ctx, cat, purgeKeys, entries); err != nil {
		return fmt.Errorf("record the purges: %w", err)
	}
	return nil
}

// Purges has the recorded purges, and those that are still pending.
type Purges struct {
	NameLog
	pending map[NameHash]segment.Pos
}

// LoadPurges reads the markers before the records, so it misses no purge that finishes meanwhile.
func LoadPurges(ctx context.Context, cat catalog.Catalog) (Purges, error) {
	pending, err := pendingPurges(ctx, cat)
	if err != nil {
		return Purges{}, fmt.Errorf("list the pending purges: %w", err)
	}
	finished, err := loadLog(ctx, cat, purgeKeys)
	if err != nil {
		return Purges{}, fmt.Errorf("list the finished purges: %w", err)
	}
	return Purges{NameLog: finished, pending: pending}, nil
}

func pendingPurges(ctx context.Context, cat catalog.Catalog) (map[NameHash]segment.Pos, error) {
	pending := map[NameHash]segment.Pos{}
	for after := ""; ; {
		markers, err := cat.MarkersOf(ctx, catalog.DutyPurge, after, catalog.MaxPage)
		if err != nil {
			return nil, err
		}
		if len(markers) == 0 {
			return pending, nil
		}
		ids := make([]int64, len(markers))
		for i := range markers {
			after = markers[i].ID
			if ids[i], err = catalog.ParseStreamID(after); err != nil {
				return nil, err
			}
		}
		pages, err := cat.WalkStreams(ctx, ids, 1)
		if err != nil {
			return nil, err
		}
		for _, page := range pages {
			pending[HashOf(page.Stream.Name)] = page.Stream.LiveFrom
		}
	}
}

// Empty reports whether no purge is known.
func (p Purges) Empty() bool { return len(p.pending)+len(p.entries) == 0 }

// Before returns the position before which a stream's rows are purged, or zero if no purge of it is known.
func (p Purges) Before(name string) segment.Pos {
	if p.Empty() {
		return segment.Pos{}
	}
	h := HashOf(name)
	if before, ok := p.pending[h]; ok {
		return before
	}
	return p.entries[h].Before
}

// All yields each name that has a known purge, in order, with its Before.
func (p Purges) All(yield func(NameHash, segment.Pos) bool) {
	before := make(map[NameHash]segment.Pos, len(p.entries))
	for name, e := range p.entries {
		before[name] = e.Before
	}
	maps.Copy(before, p.pending)
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if !yield(name, before[name]) {
			return
		}
	}
}
