package serial

import (
	"context"

	"github.com/strandline/strandline/catalog"
)

// ArmWatchers arms the tasks that will check the objects of refs that are about to be retired.
func (c *Catalog) ArmWatchers(ctx context.Context, refs []catalog.Ref) error {
	if len(refs) == 0 {
		return nil
	}
	return c.update(ctx, "ArmWatchers", func(t tx) error {
		if err := catalog.CheckKnown("ArmWatchers", refs); err != nil {
			return err
		}
		return t.armWatchers(refs)
	})
}

// armWatchers arms the reap-checks of the refs' settled objects, and makes their slots' settle markers due.
func (t tx) armWatchers(refs []catalog.Ref) error {
	if err := t.armReapChecks(catalog.WatchersOf(refs)); err != nil {
		return err
	}
	ids, err := catalog.SettleIDs(catalog.KeysOf(refs, (*catalog.Ref).IsSlot))
	if err != nil {
		return err
	}
	return t.MakeSettlesDue(ids)
}

// armReapChecks makes them due one read grace from now.
func (t tx) armReapChecks(objects []catalog.Armed) error {
	grace, err := t.readGrace()
	if err != nil {
		return err
	}
	return t.ArmAll(catalog.DutyReapCheck, objects, grace)
}

// RetireRefs deletes those of the refs that are dead and unchanged, and leaves the others.
func (c *Catalog) RetireRefs(ctx context.Context, refs []catalog.Ref) (retired int, err error) {
	if len(refs) == 0 {
		return 0, nil
	}
	return write(ctx, c, "RetireRefs", func(t tx) (int, error) {
		if err := t.CheckKinds("RetireRefs"); err != nil {
			return 0, err
		}
		stored, err := t.StoredRefs(refs)
		if err != nil {
			return 0, err
		}
		dead := t.guards.Retirable(refs, stored.Of)
		if len(dead) == 0 {
			return 0, nil
		}
		if err := t.DeleteRefs(dead); err != nil {
			return 0, err
		}
		if err := t.ForgetObjects(dead); err != nil {
			return 0, err
		}
		if err := t.armReapChecks(catalog.WatchersOf(dead)); err != nil {
			return 0, err
		}
		if err := t.makeEmptiedSlotsDue(dead); err != nil {
			return 0, err
		}
		return len(dead), nil
	})
}

// makeEmptiedSlotsDue finds the slots that have lost their last ref, and makes their settle markers due.
func (t tx) makeEmptiedSlotsDue(deleted []catalog.Ref) error {
	keys := catalog.KeysOf(deleted, (*catalog.Ref).IsSlot)
	if len(keys) == 0 {
		return nil
	}
	ids, err := catalog.SettleIDs(keys)
	if err != nil {
		return err
	}
	named, err := t.Named(keys)
	if err != nil {
		return err
	}
	var emptied []string
	for i, key := range keys {
		if !named[key] {
			emptied = append(emptied, ids[i])
		}
	}
	return t.MakeSettlesDue(emptied)
}
