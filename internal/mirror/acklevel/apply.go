package acklevel

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/objstore"
)

// Deployment is what the rule is applied to.
type Deployment struct {
	Catalog catalog.Catalog
	Classes objstore.Classes
	Layout  Layout
}

// Writer holds the flags by which a writer chooses less than the default.
type Writer struct {
	Ack Level // "" without --ack
	// LeaveOff makes it the operator's choice that these settings are off, if they are off now. It is
	// for declarative tools, which cannot run a command before their first writer starts.
	LeaveOff Choices
}

// addChoices returns c with what the flags choose in a deployment that has these settings.
func (w Writer) addChoices(c Choices, has Settings) Choices {
	if has.Minimum == Local {
		c.LocalWriter = c.LocalWriter || w.Ack == Local
		c.Minimum = c.Minimum || w.LeaveOff.Minimum
	}
	if !has.Mirror {
		c.NoMirror = c.NoMirror || w.LeaveOff.NoMirror
	}
	return c
}

// Change is the difference between a deployment's settings and the default.
type Change struct {
	From, To Settings

	recorded, chosen Choices
	unmirrored       Level
}

// Needed reports whether Apply would change a setting.
func (c Change) Needed() bool { return c.From != c.To }

// EnablesMirror reports whether mirroring is off, and should be on.
func (c Change) EnablesMirror() bool { return c.To.Mirror && !c.From.Mirror }

// Plan compares the settings with the default. It changes nothing.
func (d Deployment) Plan(ctx context.Context) (Change, error) {
	c, err := d.plan(ctx, Writer{}, Change.Needed)
	if c.chosen.LocalWriter && c.From.Minimum == Local {
		c.To.Mirror = c.From.Mirror // only a writer knows whether its --ack has a use for the mirror
	}
	return c, err
}

// plan takes the flags of the calling writer, if any. acts reports whether the caller would act on a change.
func (d Deployment) plan(ctx context.Context, w Writer, acts func(Change) bool) (c Change, err error) {
	if c.From, err = d.settings(ctx); err != nil {
		return c, err
	}
	if c.recorded, err = ReadChoices(ctx, d.Catalog); err != nil {
		return c, err
	}
	c.chosen = w.addChoices(c.recorded, c.From)
	if c.decide(d.Layout); !acts(c) {
		return c, nil
	}
	if c.chosen, err = c.chosen.withEvents(ctx, d.Catalog); err != nil {
		return c, err
	}
	c.decide(d.Layout)
	return c, nil
}

func (c *Change) decide(layout Layout) {
	decided := decide(layout, c.From, c.chosen)
	c.To, c.unmirrored = decided.Settings, decided.unmirrored
}

func (d Deployment) settings(ctx context.Context) (s Settings, err error) {
	if s.Minimum, err = ReadMinimum(ctx, d.Catalog); err != nil {
		return s, err
	}
	table := d.Catalog.Mirror()
	// The read above has refreshed what is known. A draining mirror counts, so that nothing here ends the drain.
	s.Mirror = table.Known() == mirrortable.Enabled
	return s, nil
}

// Apply carries out a plan in a journaled catalog. After an error it can be planned and applied again.
func (d Deployment) Apply(ctx context.Context, c Change) error {
	// Mirroring comes first, because the minimum alone would make every append wait for the bucket.
	if c.EnablesMirror() {
		if _, err := mirror.TurnOn(ctx, d.Catalog, d.Classes); err != nil {
			return fmt.Errorf("enable mirroring: %w", err)
		}
	}
	return journal.Batch(ctx, func(ctx context.Context) error { return d.store(ctx, c) })
}

// store writes the choices and the minimum.
func (d Deployment) store(ctx context.Context, c Change) error {
	if err := c.chosen.record(ctx, d.Catalog); err != nil {
		return err
	}
	if c.To.Minimum == c.From.Minimum {
		return nil
	}
	return StoreMinimum(ctx, d.Catalog, c.To.Minimum)
}

// Initialize gives a catalog without epochs its settings. The journal's first checkpoint records them.
// w is the writer that creates the deployment, if any.
func (d Deployment) Initialize(ctx context.Context, w Writer) error {
	if d.Layout != Database {
		return nil
	}
	c, err := d.plan(ctx, w, Change.Needed)
	if err != nil {
		return err
	}
	if c.EnablesMirror() && w.Ack != Local {
		table := d.Catalog.Mirror()
		if err := table.Enable(ctx); err != nil {
			return fmt.Errorf("enable mirroring: %w", err)
		}
	}
	return d.store(ctx, c)
}

// StartWriter records the writer's choices, and enables mirroring if it should use it. It returns the
// writer's default acknowledgement while mirroring is off, which is safe to use after an error too.
func (d Deployment) StartWriter(ctx context.Context, w Writer) (Level, error) {
	safe := d.Layout.Ack()
	if d.Layout != Database {
		return safe, nil
	}
	usesMirror := w.Ack == "" || w.Ack == Mirrored
	enables := func(c Change) bool { return usesMirror && c.EnablesMirror() }
	c, err := d.plan(ctx, w, enables)
	if err != nil {
		return safe, err
	}
	if c.chosen != c.recorded {
		if err := journal.Batch(ctx, func(ctx context.Context) error { return c.chosen.record(ctx, d.Catalog) }); err != nil {
			return safe, err
		}
	}
	if enables(c) {
		if _, err := mirror.TurnOn(ctx, d.Catalog, d.Classes); err != nil {
			return safe, err
		}
	} else if !c.From.Mirror {
		return c.unmirrored, nil
	}
	// Mirroring is on, so it can only be off again because the operator has disabled it.
	return decide(d.Layout, Settings{}, Choices{NoMirror: true}).unmirrored, nil
}
