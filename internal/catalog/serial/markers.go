package serial

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

// Marker reads the marker of a duty and ID.
func (c *Catalog) Marker(ctx context.Context, duty catalog.Duty, id string) (catalog.Marker, error) {
	return read(ctx, c, "Marker", func(t tx) (catalog.Marker, error) {
		m, _, err := t.Marker(duty, id)
		if err != nil {
			return catalog.Marker{}, err
		}
		if m == nil {
			return catalog.Marker{}, fmt.Errorf("%w: marker %s %s", catalog.ErrNotFound, string(duty), id)
		}
		return *m, nil
	})
}

// Arm creates a marker, or raises the version of an existing one.
func (c *Catalog) Arm(ctx context.Context, duty catalog.Duty, id string, class segment.Class, in time.Duration) error {
	if duty == "" || id == "" {
		return catalog.Invalid("Arm", "duty %q, id %q", string(duty), id)
	}
	return c.update(ctx, "Arm", func(t tx) error { return t.arm(duty, id, class, in) })
}

func (t tx) arm(duty catalog.Duty, id string, class segment.Class, in time.Duration) error {
	return t.ArmAll(duty, []catalog.Armed{{ID: id, Class: class}}, in)
}

// restartAfterGrace makes a marker due one read grace from now. It is a conflict if the marker is
// no longer at its version.
func (t tx) restartAfterGrace(op string, m catalog.MarkerRef, confirmed time.Time) error {
	grace, err := t.readGrace()
	if err != nil {
		return err
	}
	restarted, err := t.Restart(m, grace, confirmed)
	if err != nil {
		return err
	}
	if restarted {
		return nil
	}
	stored, _, err := t.Marker(m.Duty, m.ID)
	if err != nil {
		return err
	}
	return catalog.MovedOn(op, m, stored)
}

// TakeDue leases markers that are due, earliest first.
func (c *Catalog) TakeDue(ctx context.Context, k catalog.Take) ([]catalog.Marker, error) {
	if err := catalog.ValidateTake(&k); err != nil {
		return nil, err
	}
	return write(ctx, c, "TakeDue", func(t tx) (taken []catalog.Marker, _ error) {
		for _, duty := range slices.Compact(slices.Sorted(slices.Values(k.Duties))) {
			due, err := t.DueMarkers(duty, t.Now().Add(k.Ahead), k.Limit)
			if err != nil {
				return nil, err
			}
			taken = append(taken, due...)
		}
		if len(taken) == 0 {
			return nil, nil
		}
		slices.SortStableFunc(taken, func(a, b catalog.Marker) int { return a.Due.Compare(b.Due) })
		taken = taken[:min(len(taken), k.Limit)]
		end := t.Now().Add(k.Lease)
		for i := range taken {
			taken[i].LeaseOwner, taken[i].LeaseEnd = k.Owner, end
		}
		return taken, t.LeaseMarkers(taken, k.Owner, end)
	})
}

// Resolve deletes a marker at its version. One that was armed meanwhile stays, and loses the
// lease that was taken at the old version.
func (c *Catalog) Resolve(ctx context.Context, m catalog.MarkerRef) error {
	return c.update(ctx, "Resolve", func(t tx) error {
		if m.Duty == catalog.DutySettle {
			if err := t.checkSlotIsGone(m); err != nil {
				return err
			}
		}
		return t.Resolve(m)
	})
}

// checkSlotIsGone leaves the settle marker of an existing slot to ResolveSettled, which checks the
// slot's refs and updates the transit bytes.
func (t tx) checkSlotIsGone(m catalog.MarkerRef) error {
	chain, id, err := catalog.ParseSettleID(m.ID)
	if err != nil {
		return err
	}
	slot, err := t.slot(chain, id)
	if err != nil {
		return err
	}
	if slot != nil {
		return catalog.Invalid("Resolve", "settle marker %s: its slot still exists, use ResolveSettled", m.ID)
	}
	return nil
}

// ResolveTeardowns is Resolve for many teardown markers in one transaction.
func (c *Catalog) ResolveTeardowns(ctx context.Context, markers []catalog.MarkerRef) error {
	if err := column.CheckTeardowns(markers); err != nil {
		return err
	}
	return c.update(ctx, "ResolveTeardowns", func(t tx) error {
		for _, m := range markers {
			if err := t.Resolve(m); err != nil {
				return err
			}
		}
		return nil
	})
}

// Postpone moves a marker at its version and ends its lease.
func (c *Catalog) Postpone(ctx context.Context, m catalog.MarkerRef, in time.Duration, cause string) error {
	return c.update(ctx, "Postpone", func(t tx) error { return t.Postpone(m, in, cause) })
}
