package serial

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// SeedReadGrace sets the read grace unless it is set.
func (c *Catalog) SeedReadGrace(ctx context.Context, v time.Duration) (catalog.Margin, error) {
	return c.seedMargin(ctx, catalog.ReadGraceMargin(), v)
}

// SeedOrphanGrace sets the orphan grace unless it is set.
func (c *Catalog) SeedOrphanGrace(ctx context.Context, v time.Duration) (catalog.Margin, error) {
	return c.seedMargin(ctx, catalog.OrphanGraceMargin(), v)
}

func (c *Catalog) seedMargin(ctx context.Context, m catalog.SafetyMargin, v time.Duration) (catalog.Margin, error) {
	if err := m.ValidateSeed(v); err != nil {
		return catalog.Margin{}, err
	}
	return write(ctx, c, "Seed "+m.Name, func(t tx) (catalog.Margin, error) {
		s, err := t.Settings()
		if err != nil {
			return catalog.Margin{}, err
		}
		if stored := *m.Of(&s); stored.Seeded {
			return stored, nil
		}
		first := catalog.SeedMargin(v, t.Now().Round(0).UTC())
		return first, t.PutMargin(m, first)
	})
}

// SetReadGrace changes the read grace, one old read grace from now.
func (c *Catalog) SetReadGrace(ctx context.Context, v time.Duration) (catalog.Margin, error) {
	return c.setMargin(ctx, catalog.ReadGraceMargin(), v)
}

// SetOrphanGrace changes the orphan grace, one old orphan grace from now.
func (c *Catalog) SetOrphanGrace(ctx context.Context, v time.Duration) (catalog.Margin, error) {
	return c.setMargin(ctx, catalog.OrphanGraceMargin(), v)
}

func (c *Catalog) setMargin(ctx context.Context, m catalog.SafetyMargin, v time.Duration) (catalog.Margin, error) {
	return write(ctx, c, "Set "+m.Name, func(t tx) (catalog.Margin, error) {
		s, err := t.Settings()
		if err != nil {
			return catalog.Margin{}, err
		}
		next, err := m.Change(&s, v, t.Now())
		if err != nil {
			return catalog.Margin{}, err
		}
		if next == *m.Of(&s) {
			return next, nil
		}
		return next, t.PutMargin(m, next)
	})
}

// Audit appends an event to the audit table.
func (c *Catalog) Audit(ctx context.Context, kind, subject, detail string) error {
	return c.update(ctx, "Audit", func(t tx) error { return t.audit(kind, subject, detail) })
}

// AuditAll is Audit for many events in one transaction.
func (c *Catalog) AuditAll(ctx context.Context, events []catalog.AuditRow) error {
	return c.update(ctx, "AuditAll", func(t tx) error { return t.AddEvents(events) })
}

// Topologies lists all epochs, oldest first.
func (c *Catalog) Topologies(ctx context.Context) ([]catalog.Topology, error) {
	return read(ctx, c, "Topologies", tx.Topologies)
}

// SetTopologyState moves an epoch to its next state.
func (c *Catalog) SetTopologyState(ctx context.Context, e segment.Epoch, from, to catalog.TopologyState) (catalog.Topology, error) {
	return write(ctx, c, "SetTopologyState", func(t tx) (catalog.Topology, error) {
		epoch, err := ExistingTopology(t.Rows, e)
		if err != nil {
			return epoch, err
		}
		chains, err := t.Chains()
		if err != nil {
			return epoch, err
		}
		if err := catalog.CheckTopologyStep(&epoch, from, to, chains); err != nil {
			return epoch, err
		}
		if catalog.Opens(from, to) {
			if err := t.inheritConsumers(&epoch, chains); err != nil {
				return epoch, err
			}
		}
		epoch.State = to
		return epoch, t.PutTopologyState(e, to)
	})
}

// ExistingTopology reads an epoch, or fails with ErrNotFound.
func ExistingTopology(rows Rows, e segment.Epoch) (catalog.Topology, error) {
	epoch, err := rows.Topology(e)
	if err != nil {
		return catalog.Topology{}, err
	}
	if epoch == nil {
		return catalog.Topology{}, fmt.Errorf("%w: topology of epoch %d", catalog.ErrNotFound, e)
	}
	return *epoch, nil
}

// inheritConsumers gives the chains of an opening epoch the consumers of the previous epoch.
func (t tx) inheritConsumers(opening *catalog.Topology, chains []catalog.ChainRow) error {
	epochs, err := t.Topologies()
	if err != nil {
		return err
	}
	var previous *catalog.Topology
	for i := range epochs {
		if epochs[i].Epoch < opening.Epoch {
			previous = &epochs[i]
		}
	}
	changed, events := catalog.InheritConsumers(previous, opening, chains)
	for i := range changed {
		if err := t.PutChain(&changed[i]); err != nil {
			return err
		}
	}
	for _, e := range events {
		if err := t.audit(e.Kind, e.Subject, e.Detail); err != nil {
			return err
		}
	}
	return nil
}
