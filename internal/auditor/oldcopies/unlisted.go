package oldcopies

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
)

// A store can omit objects from a listing without an error, so the search for old copies also requests
// by name those that the catalog tracks. An upload has an intent until its commit. A commit that replaces
// rows arms a reap-check for their object. That resolves only once the object is deleted or has a record
// of dead bytes, which stays until then. Reading the three in this order misses no object that moves on.
//
// Nothing names an unlisted object that the catalog has lost track of, in a rebuild or a rollback.

// trackedPage is how many intents or markers one query returns.
const trackedPage = 1000

// FindUnlisted returns the tracked objects that exist in a store, but that its listing lacks.
func FindUnlisted(ctx context.Context, store *objstore.Store, tracked map[string]bool, listed []objstore.Info) ([]objstore.Info, error) {
	keys := maps.Clone(tracked)
	for i := range listed {
		delete(keys, listed[i].Key)
	}
	var found []objstore.Info
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		info, err := store.Head(ctx, key)
		if errors.Is(err, objstore.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("check whether %s exists: %w", key, err)
		}
		info.Key = key
		found = append(found, info)
	}
	return found, nil
}

// PendingUploads returns the intents under some sorted prefixes. The store has confirmed the deletion
// of a burned key, so those are left out.
func PendingUploads(ctx context.Context, cat catalog.Inspector, prefixes []string) ([]catalog.Intent, error) {
	intents, err := rowsUnder(prefixes, func(in catalog.Intent) string { return in.Key }, func(after string) ([]catalog.Intent, error) {
		return cat.Intents(ctx, after, trackedPage)
	})
	if err != nil {
		return nil, fmt.Errorf("list pending uploads: %w", err)
	}
	return slices.DeleteFunc(intents, func(in catalog.Intent) bool { return in.State == catalog.IntentBurned }), nil
}

// TrackedKeys returns the keys under some sorted prefixes whose objects may have rows that no ref serves.
func TrackedKeys(ctx context.Context, cat catalog.Inspector, prefixes []string) (map[string]bool, error) {
	intents, err := PendingUploads(ctx, cat, prefixes)
	if err != nil {
		return nil, err
	}
	keys := map[string]bool{}
	for i := range intents {
		keys[intents[i].Key] = true
	}
	for _, duty := range []catalog.Duty{catalog.DutyReapCheck, catalog.DutyDeadBytes} {
		markers, err := rowsUnder(prefixes, func(m catalog.Marker) string { return m.ID }, func(after string) ([]catalog.Marker, error) {
			return cat.MarkersOf(ctx, duty, after, trackedPage)
		})
		if err != nil {
			return nil, fmt.Errorf("list the %s tasks: %w", duty, err)
		}
		for i := range markers {
			key, _, _ := strings.Cut(markers[i].ID, " ") // see catalog.DeadBytes.ID
			keys[key] = true
		}
	}
	return keys, nil
}

// rowsUnder returns the rows of a sorted table whose IDs have one of some sorted prefixes. The prefixes
// share a page, and each query skips to the next one, so neither many prefixes nor many other rows are costly.
func rowsUnder[Row any](prefixes []string, idOf func(Row) string, pageAfter func(id string) ([]Row, error)) (rows []Row, _ error) {
	for after := ""; len(prefixes) > 0; {
		page, err := pageAfter(max(after, prefixes[0]))
		if err != nil {
			return nil, err
		}
		for _, row := range page {
			after = idOf(row)
			for len(prefixes) > 0 && prefixes[0] < after && !strings.HasPrefix(after, prefixes[0]) {
				prefixes = prefixes[1:]
			}
			if len(prefixes) > 0 && strings.HasPrefix(after, prefixes[0]) {
				rows = append(rows, row)
			}
		}
		if len(page) < trackedPage {
			break
		}
	}
	return rows, nil
}
