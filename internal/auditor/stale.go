package auditor

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// checkCatalog fails if the catalog is stale or cannot be checked. It rarely reads the bucket.
func (a *Auditor) checkCatalog(ctx context.Context) error {
	err := a.monitor.Scan(ctx, a.Clock())
	if witness.IsStale(err) {
		// Another deployment's witness is no evidence against this catalog.
		if foreign := a.guard.belongs(ctx); errors.Is(foreign, ErrNotOurs) {
			a.noteUnread(foreign)
			return foreign
		}
	}
	a.noteHeads(ctx, err)
	return err
}

// checkWith runs checkCatalog and then one of the witness's checks against the bucket.
func (a *Auditor) checkWith(ctx context.Context, check func(context.Context) error) error {
	if err := a.checkCatalog(ctx); err != nil {
		return err
	}
	err := check(ctx)
	if witness.IsStale(err) {
		a.noteHeads(ctx, err)
	}
	return err
}

// witnessed advances the witness before a head is written. The write reads the row afterwards.
func (a *Auditor) witnessed(ctx context.Context, writeHead func(context.Context) error) error {
	if err := a.checkWith(ctx, a.witness.Advance); err != nil {
		return err
	}
	return writeHead(ctx)
}

// confirmDelete ensures that any catalog that does not allow these deletes is detected as stale.
func (a *Auditor) confirmDelete(ctx context.Context, keys []string) error {
	var objects, mirrorKeys []string
	var lastSlot segment.Key // one request deletes slots of one chain
	for _, key := range keys {
		switch k, err := segment.ParseKey(key); {
		case err != nil:
			return err
		case k.Kind == segment.KeyStream, k.Kind == segment.KeyPack:
			objects = append(objects, key)
		case k.Kind == segment.KeyMirror:
			mirrorKeys = append(mirrorKeys, key)
		case k.Kind == segment.KeySlot && k.ID > lastSlot.ID:
			lastSlot = k
		}
	}
	check := a.witness.Check // for slots, the witness advanced when the head was written
	if len(objects)+len(mirrorKeys) > 0 || a.guard.startUnverified() {
		check = a.advanceAndCompareClocks
	}
	if err := a.checkWith(ctx, check); err != nil {
		return err
	}
	if err := a.confirmKeysRetired(ctx, mirrorKeys); err != nil {
		return err
	}
	for _, key := range objects {
		intent, err := a.Catalog.Intent(ctx, key)
		if errors.Is(err, catalog.ErrNotFound) || err == nil && intent.State == catalog.IntentStanding {
			return notCondemned(key)
		}
		if err != nil {
			return err
		}
	}
	if lastSlot.ID == 0 {
		return nil
	}
	row, err := a.Catalog.Chain(ctx, lastSlot.Chain)
	if err == nil && lastSlot.ID >= row.Condemned {
		return notCondemned(segment.SlotKey(lastSlot.Chain, lastSlot.ID))
	}
	return err
}

func notCondemned(key string) error {
	return fmt.Errorf("%w: %s is no longer marked for deletion; nothing was deleted and the task will be retried", catalog.ErrConflict, key)
}
