package serial

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Intent reads the intent of a key.
func (c *Catalog) Intent(ctx context.Context, key string) (catalog.Intent, error) {
	return read(ctx, c, "Intent", func(t tx) (catalog.Intent, error) {
		intent, err := t.Intent(key)
		if err != nil {
			return catalog.Intent{}, err
		}
		if intent == nil {
			return catalog.Intent{}, fmt.Errorf("%w: intent %s", catalog.ErrNotFound, key)
		}
		return *intent, nil
	})
}

// Announce records an object's intent before the object exists, and arms its orphan check.
func (c *Catalog) Announce(ctx context.Context, a catalog.Announce) (catalog.Intent, error) {
	if err := catalog.ValidateAnnounce(&a); err != nil {
		return catalog.Intent{}, err
	}
	return write(ctx, c, "Announce", func(t tx) (catalog.Intent, error) {
		stored, intentErr := t.Intent(a.Key)
		refs, refsErr := t.CountObjectRefs(a.Key)
		leased, leaseErr := t.Leased(a.Holder)
		grace, graceErr := t.orphanGrace()
		if err := errors.Join(intentErr, refsErr, leaseErr, graceErr); err != nil {
			return catalog.Intent{}, err
		}
		intent, err := t.guards.AnnounceIntent(&a, catalog.Announcing{Standing: stored, Named: refs > 0, Leased: leased}, t.Now())
		if err != nil {
			return catalog.Intent{}, err
		}
		if err := t.PutIntent(&intent); err != nil {
			return catalog.Intent{}, err
		}
		return intent, t.arm(catalog.DutyOrphan, a.Key, a.Class, catalog.JudgeAt(&intent, grace).Sub(t.Now()))
	})
}

// AddUpload records an upload's ID before its first part is sent.
func (c *Catalog) AddUpload(ctx context.Context, key, nonce, upload string) error {
	return c.updateIntent(ctx, "AddUpload", key, nonce, func(in *catalog.Intent) { in.AddUpload(upload) })
}

// DropUpload forgets an upload that has ended.
func (c *Catalog) DropUpload(ctx context.Context, key, nonce, upload string) error {
	return c.updateIntent(ctx, "DropUpload", key, nonce, func(in *catalog.Intent) { in.DropUploads(upload) })
}

func (c *Catalog) updateIntent(ctx context.Context, op, key, nonce string, change func(*catalog.Intent)) error {
	return c.update(ctx, op, func(t tx) error {
		intent, err := t.Intent(key)
		if err != nil {
			return err
		}
		if err := catalog.CheckIntent(op, intent, key, nonce); err != nil {
			return err
		}
		change(intent)
		return t.PutIntent(intent)
	})
}

// RemoveIntent forgets a burned key that no job can derive any more. Otherwise it arms a later check.
func (c *Catalog) RemoveIntent(ctx context.Context, key string) (removed bool, err error) {
	removed, err = write(ctx, c, "RemoveIntent", func(t tx) (bool, error) {
		if err := t.CheckKinds("RemoveIntent"); err != nil {
			return false, err
		}
		intent, err := t.Intent(key)
		if err != nil {
			return false, err
		}
		if intent == nil {
			return true, nil
		}
		forget, again, err := catalog.ForgetIntent(intent, t.Now(), catalog.Deriving{Stream: t.streamKeyDerivable, Pack: t.packKeyDerivable})
		if err != nil {
			return false, err
		}
		if !forget {
			return false, t.arm(catalog.DutyOrphan, key, intent.Class, again)
		}
		return true, t.DeleteIntent(key)
	})
	if err != nil {
		return false, err
	}
	return removed, nil
}

func (t tx) streamKeyDerivable(k segment.Key) (bool, error) {
	streams, err := t.StreamsOfKey(k)
	if err != nil {
		return true, err
	}
	for _, id := range streams {
		start := catalog.Ref{StreamID: id, Chain: k.Chain, First: k.First}
		stored, err := t.StoredRefs([]catalog.Ref{start})
		if err != nil {
			return true, err
		}
		if l := stored.Of(&start); l != nil && catalog.StreamKeyDerivable(k, &l.Ref, l.LiveFrom) {
			return true, nil
		}
	}
	return false, nil
}

func (t tx) packKeyDerivable(k segment.Key) (bool, error) {
	row, err := t.Chain(k.Chain)
	if errors.Is(err, catalog.ErrNotFound) {
		return true, nil
	}
	if err != nil {
		return true, err
	}
	keys, err := t.ObjectKeys(catalog.PacksIn(k))
	if err != nil {
		return true, err
	}
	var others []segment.Key
	for _, key := range keys {
		if other, err := segment.ParseKey(key); err == nil {
			others = append(others, other)
		}
	}
	return catalog.PackKeyDerivable(k, &row, others), nil
}
