package auditor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/objstore"
)

// keyRetry is how often an old key that pieces still name is checked. It is about the time in
// which a writer publishes them.
const keyRetry = 10 * time.Second

// keySchedule spaces the checks of the registered keys, which have no markers.
type keySchedule struct {
	mu   sync.Mutex
	next time.Time // by the process's clock
}

func (k *keySchedule) due(now time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return !now.Before(k.next)
}

func (k *keySchedule) set(next time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.next = next
}

// keyPlan is what to do with the registered keys.
type keyPlan struct {
	retire bool                // a key is revoked, or old enough to be retired
	remove []mirrortable.KeyID // retired for one read grace
	wait   time.Duration       // until the next check
}

func planKeys(s *mirrortable.Status, grace time.Duration) keyPlan {
	p := keyPlan{wait: min(mirrortable.KeyLife, grace)}
	for _, key := range s.Keys {
		life, delay := key.Created.Add(mirrortable.KeyLife).Sub(s.Now), key.Retired.Add(grace).Sub(s.Now)
		switch retired := !key.Retired.IsZero(); {
		case retired && delay <= 0:
			p.remove = append(p.remove, key.ID)
		case retired:
			p.wait = min(p.wait, delay)
		case life <= 0 || key.Revoked:
			p.retire, p.wait = true, min(p.wait, keyRetry)
		default:
			p.wait = min(p.wait, life)
		}
	}
	return p
}

// runMirrorKeys retires the old keys that no piece names, and deletes them one read grace later.
func (a *Auditor) runMirrorKeys(ctx context.Context) (deleted int, err error) {
	table := a.Catalog.Mirror()
	if table.Known() != mirrortable.Enabled || !a.keys.due(a.Clock()) {
		return 0, nil
	}
	grace, err := a.readGrace(ctx)
	if err != nil {
		return 0, err
	}
	start := a.Clock()
	status, err := table.Status(ctx)
	if err != nil {
		return 0, fmt.Errorf("read the mirror keys: %w", err)
	}
	plan := planKeys(&status, grace)
	if plan.retire {
		if err := table.RetireKeys(ctx, mirrortable.KeyLife); err != nil {
			return 0, fmt.Errorf("retire mirror keys: %w", err)
		}
	}
	var failure error
	for ids := range slices.Chunk(plan.remove, a.cfg.Batch) {
		gone, err := a.deleteKeys(ctx, ids)
		failure = cmp.Or(failure, err)
		// After a crash here the keys are still listed as retired, and are deleted again.
		for _, id := range gone {
			if err := table.ForgetKey(ctx, id); err != nil {
				return deleted, fmt.Errorf("forget mirror key %s: %w", id, err)
			}
			deleted++
		}
	}
	if failure == nil {
		a.keys.set(start.Add(plan.wait))
	}
	return deleted, failure
}

func keyObjects(ids []mirrortable.KeyID) []string {
	objects := make([]string, len(ids))
	for i, id := range ids {
		objects[i] = mirror.KeyObject(id)
	}
	return objects
}

// deleteKeys returns the keys that are deleted, also with an error.
func (a *Auditor) deleteKeys(ctx context.Context, ids []mirrortable.KeyID) (gone []mirrortable.KeyID, _ error) {
	results, err := a.del.MirrorKeys(ctx, keyObjects(ids))
	for i, r := range results {
		if r.Err == nil {
			gone = append(gone, ids[i])
		}
		err = cmp.Or(err, r.Err)
	}
	a.ledger.count(string(catalog.DutyOrphan), "mirror keys deleted", len(gone))
	if err != nil {
		return gone, fmt.Errorf("delete from %s: %w", mirror.KeyPrefix, err)
	}
	return gone, nil
}

// confirmKeysRetired is the last check before a delete, after the witness has advanced.
func (a *Auditor) confirmKeysRetired(ctx context.Context, objects []string) error {
	if len(objects) == 0 {
		return nil
	}
	table := a.Catalog.Mirror()
	status, err := table.Status(ctx)
	if err != nil {
		return err
	}
	for _, object := range objects {
		// A key that is not listed was forgotten by another auditor, or mirroring is off.
		id, _ := mirror.KeyOfObject(object)
		if key, registered := status.Key(id); registered && key.Retired.IsZero() {
			return notCondemned(object)
		}
	}
	return nil
}

// judgeMirrorKey is the orphan check of a key object that the catalog may not list.
func (a *Auditor) judgeMirrorKey(ctx context.Context, m catalog.Marker, id mirrortable.KeyID) error {
	held, _, err := mirror.HeldKeys(ctx, a.Catalog)
	if err != nil {
		return err
	}
	if slices.Contains(held, id) {
		return a.leave(ctx, m, a.cfg.SweepEvery)
	}
	wait, err := a.removeUnregistered(ctx, id)
	switch {
	case err != nil:
		return err
	case wait > 0:
		return a.leave(ctx, m, wait)
	}
	return a.Catalog.Resolve(ctx, m.MarkerRef)
}

// removeUnregistered returns the rest of the orphan grace if the key is too young.
func (a *Auditor) removeUnregistered(ctx context.Context, id mirrortable.KeyID) (wait time.Duration, err error) {
	table := a.Catalog.Mirror()
	status, err := table.Status(ctx)
	if _, registered := status.Key(id); registered || err != nil {
		return 0, err
	}
	switch wait, err = a.orphanGraceLeft(ctx, mirror.KeyObject(id)); {
	case errors.Is(err, objstore.ErrNotFound):
		return 0, nil
	case err != nil || wait > 0:
		return wait, err
	case !status.Enabled:
		_, err = a.deleteKeys(ctx, []mirrortable.KeyID{id})
		return 0, err
	}
	// Its writer may only be stalled, so the catalog must refuse the key before it is deleted.
	return 0, a.revokeKeys(ctx, table, []mirrortable.KeyID{id})
}

func (a *Auditor) revokeKeys(ctx context.Context, table mirrortable.Store, ids []mirrortable.KeyID) error {
	if len(ids) == 0 {
		return nil
	}
	if err := table.RevokeKeys(ctx, ids); err != nil {
		return fmt.Errorf("revoke mirror keys: %w", err)
	}
	a.keys.set(time.Time{})
	return nil
}

func (a *Auditor) orphanGraceLeft(ctx context.Context, object string) (time.Duration, error) {
	store, err := mirror.KeyStore(a.Classes)
	if err != nil {
		return 0, err
	}
	info, err := store.Head(ctx, object)
	if err != nil {
		return 0, err
	}
	settings, err := a.Catalog.Settings(ctx)
	if err != nil {
		return 0, err
	}
	now, err := a.Catalog.Now(ctx)
	return info.Modified.Add(settings.OrphanGrace.Deleting(now, catalog.DefaultOrphanGrace)).Sub(now), err
}
