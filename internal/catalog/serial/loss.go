package serial

import (
	"context"

	"github.com/strandline/strandline/catalog"
)

// AcceptLoss marks a stream's rows in an object as lost or, without a stream, those of a void slot.
func (c *Catalog) AcceptLoss(ctx context.Context, key, stream string) (lost []catalog.Ref, err error) {
	if key == "" { // the empty key is that of the refs which are already lost
		return nil, catalog.Invalid("AcceptLoss", "no key")
	}
	return write(ctx, c, "AcceptLoss", func(t tx) ([]catalog.Ref, error) {
		if stream == "" {
			return nil, t.loseVoidSlot(key)
		}
		return t.loseRefs(key, stream)
	})
}

func (t tx) loseRefs(key, stream string) ([]catalog.Ref, error) {
	if err := t.CheckKinds("AcceptLoss"); err != nil {
		return nil, err
	}
	old, err := t.ObjectRefsOfStream(key, stream)
	if err != nil {
		return nil, err
	}
	lost, err := catalog.LoseRefs(key, stream, old)
	if err != nil {
		return nil, err
	}
	if err := t.DeleteRefs(old); err != nil {
		return nil, err
	}
	if err := t.InsertRefs(lost); err != nil {
		return nil, err
	}
	if err := t.ForgetObjects(old); err != nil {
		return nil, err
	}
	if err := t.armWatchers(old); err != nil {
		return nil, err
	}
	if err := t.audit(catalog.AuditLoss, key, catalog.DescribeLoss(lost)); err != nil {
		return nil, err
	}
	return lost, nil
}

// loseVoidSlot deletes the parked marker of a void slot, so that its chain's trim resumes.
func (t tx) loseVoidSlot(key string) error {
	k, err := catalog.VoidSlot(key)
	if err != nil {
		return err
	}
	found, err := t.DeleteVoidMarker(k.Chain, k.ID)
	if err != nil {
		return err
	}
	if !found {
		return catalog.NothingToLose(key, "")
	}
	if err := t.armTrimCheck(k.Chain); err != nil {
		return err
	}
	return t.audit(catalog.AuditLoss, key, catalog.DescribeVoidLoss(k))
}
