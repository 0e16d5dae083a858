package auditor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

var errKeyHeld = errors.New("the purge waits for mirror keys that a rebuild kept because it could not publish their rows; to delete them, run strandline accept-loss --mirror")

// purgeKeys is the state record of a stream's purge. Only published rows can be deleted, so every
// key that ever encrypted a row before LiveFrom is listed or already deleted.
type purgeKeys struct {
	LiveFrom segment.Pos         `json:"live_from"`
	Keys     []mirrortable.KeyID `json:"keys"`
}

// checkMirrorKeys keeps a purge pending while a key could decrypt a copy of its rows in the
// database's files or backups.
func (p *purge) checkMirrorKeys(ctx context.Context, grace time.Duration) {
	waits, err := p.awaitedKeys(ctx)
	var held []mirrortable.KeyID
	if err == nil && len(waits) > 0 {
		held, err = p.hastenKeys(ctx, slices.Concat(sortedValues(waits)...), grace)
	}
	for name := range p.liveFrom {
		p.pending[name], p.failed[name] = p.pending[name] || len(waits[name]) > 0, cmp.Or(p.failed[name], err)
		if slices.ContainsFunc(waits[name], func(id mirrortable.KeyID) bool { return slices.Contains(held, id) }) {
			p.failed[name] = errKeyHeld
		}
	}
}

// awaitedKeys returns the stored keys that each stream waits for, if any.
func (p *purge) awaitedKeys(ctx context.Context) (map[string][]mirrortable.KeyID, error) {
	used := p.Catalog.Mirror().Known() != mirrortable.Unused
	stored, err := p.storedKeys(ctx)
	if err != nil || len(stored) == 0 && !used {
		return nil, err
	}
	waits := map[string][]mirrortable.KeyID{}
	for _, name := range slices.Sorted(maps.Keys(p.liveFrom)) {
		keys := stored
		if used {
			if keys, err = p.keysAtStart(ctx, name, stored); err != nil {
				return nil, err
			}
		}
		if len(keys) > 0 {
			waits[name] = keys
		}
	}
	return waits, nil
}

// storedKeys returns the bucket's mirror keys that can have encrypted a row. A restore's placeholder
// stays for the orphan grace, which is longer than a purge may take.
func (a *Auditor) storedKeys(ctx context.Context) ([]mirrortable.KeyID, error) {
	ids, err := a.listKeys(ctx)
	return slices.DeleteFunc(ids, func(id mirrortable.KeyID) bool { return id == mirror.PlaceholderKey() }), err
}

func (a *Auditor) listKeys(ctx context.Context) (ids []mirrortable.KeyID, err error) {
	if a.Catalog.Mirror().Known() != mirrortable.Unused {
		return mirror.StoredKeys(ctx, a.Classes)
	}
	// The keys that a rebuild or disabling the mirror leaves behind have orphan markers.
	page, err := a.Catalog.MarkersOf(ctx, catalog.DutyOrphan, mirror.KeyPrefix, scanPage)
	for i := range page {
		if id, ok := mirror.KeyOfObject(page[i].ID); ok {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// keysAtStart returns those of the stored keys that existed when the stream's purge was first seen.
func (p *purge) keysAtStart(ctx context.Context, name string, stored []mirrortable.KeyID) ([]mirrortable.KeyID, error) {
	key := statetable.Purge + name
	have, err := p.Catalog.GetState(ctx, key)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return nil, err
	}
	var record purgeKeys
	if json.Unmarshal(have.Value, &record) != nil || record.LiveFrom != p.liveFrom[name] {
		record = purgeKeys{LiveFrom: p.liveFrom[name], Keys: slices.Clone(stored)}
		value, err := json.Marshal(&record)
		if err == nil {
			_, err = p.Catalog.UpdateState(ctx, catalog.StateChange{Key: key, Value: value, Expect: catalog.AnyVersion})
		}
		if err != nil {
			return nil, fmt.Errorf("record the mirror keys of a purge: %w", err)
		}
	}
	p.keyLists = true
	return slices.DeleteFunc(record.Keys, func(id mirrortable.KeyID) bool { return !slices.Contains(stored, id) }), nil
}

// hastenKeys starts the deletion of the keys that would otherwise miss a purge's deadline. It returns
// all keys that a rebuild has kept for an operator.
func (a *Auditor) hastenKeys(ctx context.Context, ids []mirrortable.KeyID, grace time.Duration) (held []mirrortable.KeyID, _ error) {
	held, _, err := mirror.HeldKeys(ctx, a.Catalog)
	if err != nil {
		return nil, err
	}
	table := a.Catalog.Mirror()
	if table.Known() == mirrortable.Unused {
		return held, nil
	}
	status, err := table.Status(ctx)
	if err != nil {
		return held, err
	}
	var revoke []mirrortable.KeyID
	seen := map[mirrortable.KeyID]bool{}
	for _, id := range ids {
		if seen[id] || slices.Contains(held, id) {
			continue
		}
		seen[id] = true
		switch key, registered := status.Key(id); {
		case !status.Enabled:
			if err := a.Catalog.Arm(ctx, catalog.DutyOrphan, mirror.KeyObject(id), segment.ClassStandard, 0); err != nil {
				return held, err
			}
		case key.Revoked || !key.Retired.IsZero():
		case !registered || grace < mirrortable.KeyLife: // otherwise its writer replaces it within one grace
			revoke = append(revoke, id)
		}
	}
	return held, a.revokeKeys(ctx, table, revoke)
}

// resolve ends a stream's purge. A crash in between leaves a record that is still correct.
func (p *purge) resolve(ctx context.Context, m catalog.Marker, name string) error {
	if err := p.Catalog.Resolve(ctx, m.MarkerRef); err != nil || !p.keyLists {
		return err
	}
	return p.dropKeyLists(ctx, []string{name})
}

func (a *Auditor) dropKeyLists(ctx context.Context, names []string) error {
	if len(names) == 0 {
		return nil
	}
	changes := make([]catalog.StateChange, len(names))
	for i, name := range names {
		changes[i] = catalog.StateChange{Key: statetable.Purge + name, Delete: true, Expect: catalog.AnyVersion}
	}
	_, err := a.Catalog.UpdateState(ctx, changes...)
	return err
}
