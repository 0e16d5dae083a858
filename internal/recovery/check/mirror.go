package check

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/objstore"
)

// mirrored verifies the mirrored rows and the keys that writers may still use.
func (w *walk) mirrored(ctx context.Context) (err error) {
	table := w.cat.Mirror()
	if table.Known() != mirrortable.Enabled {
		return nil
	}
	if w.mirror, err = table.Status(ctx); err != nil {
		return fmt.Errorf("read the mirror's status: %w", err)
	}
	keys := mirror.NewKeyring(w.classes)
	for _, c := range w.mirror.Chains() {
		damage, err := keys.Verify(ctx, w.cat, table, c)
		if err != nil {
			return fmt.Errorf("verify the mirrored rows of chain %s: %w", c, err)
		}
		if damage != nil {
			w.report.addDamage(w.cfg.MaxFindings, DamageItem{Epoch: c.Epoch, First: damage.From, Last: damage.Next - 1, Why: damage.Error()})
		}
	}
	for _, key := range w.mirror.Keys {
		if key.Retired.IsZero() {
			if err := w.mirrorKey(ctx, table, keys, key.ID); err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *walk) mirrorKey(ctx context.Context, table mirrortable.Store, keys *mirror.Keyring, id mirrortable.KeyID) error {
	if err := keys.CheckKey(ctx, id); !errors.Is(err, mirror.ErrDamaged) {
		return err
	}
	status, err := table.Status(ctx)
	if key, registered := status.Key(id); err != nil || !registered || !key.Retired.IsZero() {
		return err // it was retired and deleted meanwhile
	}
	store, err := mirror.KeyStore(w.classes)
	if err != nil {
		return err
	}
	w.rotten(RottenItem{Key: mirror.KeyObject(id), Bucket: store.Name(), Why: "a mirror key that writers may still use is missing or corrupt; restart the writers"})
	return nil
}

// unregistered reports whether an object is a mirror key that its writer had time to register.
func (w *walk) unregistered(info objstore.Info) bool {
	id, ok := mirror.KeyOfObject(info.Key)
	if !ok || w.now.Sub(info.Modified) < w.grace {
		return false
	}
	_, registered := w.mirror.Key(id)
	return !registered
}
