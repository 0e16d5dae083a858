package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/journal"
)

type graceFlags struct {
	backend      backendFlags
	read, orphan time.Duration
	given        func(string) bool
}

func (a *configureCommands) graceCommand() *cobra.Command {
	f := &graceFlags{}
	cmd := &cobra.Command{
		Use:   "grace",
		Short: "Show or change the delays before objects are deleted",
		Long: "The read grace is the minimum delay before an unreferenced object is deleted. The orphan grace is the delay before the " +
			"upload of an unfinished job is deleted. Both are stored in the catalog and apply to running processes.\n\n" +
			"The first value of a grace takes effect at once. After a later change, deletes wait for the longer of the two values " +
			"until one old grace has passed, and that grace cannot be changed again until then.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.grace(cmd.Context(), f) },
	}
	fs := cmd.Flags()
	f.given = fs.Changed
	f.backend.register(fs)
	fs.DurationVar(&f.read, "read-grace", 0, "set the read grace; at least 1s and at most the orphan grace")
	fs.DurationVar(&f.orphan, "orphan-grace", 0, "set the orphan grace; at least 5s")
	return cmd
}

func (a *configureCommands) grace(ctx context.Context, f *graceFlags) (err error) {
	m := node.ModeRead
	if f.given("read-grace") || f.given("orphan-grace") {
		m = node.ModeWrite
	}
	t, err := f.backend.open(ctx, a.app, m)
	if err != nil {
		return err
	}
	defer func() { err = closing(err, t) }()
	s, err := t.Catalog.Settings(ctx)
	if err != nil {
		return err
	}
	now, err := t.Catalog.Now(ctx)
	if err != nil {
		return err
	}
	if m == node.ModeWrite {
		if err := f.check(s, now); err != nil {
			return err
		}
	}
	if f.given("orphan-grace") {
		if s.OrphanGrace, err = setGrace(ctx, t.Catalog, "orphan-grace", f.orphan, t.Catalog.SetOrphanGrace); err != nil {
			return fmt.Errorf("--orphan-grace: %w", err)
		}
	}
	if f.given("read-grace") {
		if s.ReadGrace, err = setGrace(ctx, t.Catalog, "read-grace", f.read, t.Catalog.SetReadGrace); err != nil {
			return fmt.Errorf("--read-grace: %w", err)
		}
	}
	return a.printGraces(&s, now)
}

// setGrace journals a change together with its event.
func setGrace(ctx context.Context, cat catalog.Catalog, name string, d time.Duration, set func(context.Context, time.Duration) (catalog.Margin, error)) (m catalog.Margin, err error) {
	err = journal.Batch(ctx, func(ctx context.Context) (err error) {
		m, err = set(ctx, d)
		if err != nil {
			return err
		}
		return cat.Audit(ctx, "grace", name, "set to "+d.String())
	})
	return m, err
}

// check tries both changes on a copy of the settings, so that a refusal changes neither.
func (f *graceFlags) check(s catalog.Settings, now time.Time) error {
	values := []time.Duration{f.read, f.orphan}
	for i, kind := range []catalog.SafetyMargin{catalog.ReadGraceMargin(), catalog.OrphanGraceMargin()} {
		if !f.given(kind.Name) {
			continue
		}
		if values[i] < kind.Least {
			return usage("--%s %v: must be at least %v", kind.Name, values[i], kind.Least)
		}
		changed, err := kind.Change(&s, values[i], now)
		if err != nil {
			return fmt.Errorf("--%s: the previous change is still pending; run the command again after %s", kind.Name, changed.Effective.UTC().Format(time.RFC3339))
		}
		*kind.Of(&s) = changed
	}
	read, orphan := graceValue(s.ReadGrace, catalog.DefaultReadGrace), graceValue(s.OrphanGrace, catalog.DefaultOrphanGrace)
	if orphan < read {
		return usage("the read grace (%v) would exceed the orphan grace (%v); lower --read-grace or raise --orphan-grace", read, orphan)
	}
	return nil
}

// graceValue is a grace once any pending change is complete.
func graceValue(m catalog.Margin, unset time.Duration) time.Duration {
	return m.Deleting(m.Effective, unset)
}

// graceOut is one grace as --json prints it.
type graceOut struct {
	Value     string    `json:"value"`
	Default   bool      `json:"default"`
	Previous  string    `json:"previous,omitempty"` // while a change is pending
	Effective time.Time `json:"effective,omitzero"`
}

func describeGrace(m catalog.Margin, unset time.Duration, now time.Time) graceOut {
	out := graceOut{Value: graceValue(m, unset).String(), Default: !m.Seeded}
	if m.Old != m.Value && now.Before(m.Effective) {
		out.Previous, out.Effective = m.Old.String(), m.Effective.UTC()
	}
	return out
}

func (g graceOut) String() string {
	switch {
	case g.Default:
		return g.Value + " (default)"
	case g.Previous != "":
		return fmt.Sprintf("%s (the change from %s completes at %s)", g.Value, g.Previous, g.Effective.Format(time.RFC3339))
	}
	return g.Value
}

func (a *configureCommands) printGraces(s *catalog.Settings, now time.Time) error {
	read, orphan := describeGrace(s.ReadGrace, catalog.DefaultReadGrace, now), describeGrace(s.OrphanGrace, catalog.DefaultOrphanGrace, now)
	if a.json {
		return a.printJSON(map[string]graceOut{"read_grace": read, "orphan_grace": orphan})
	}
	_, err := fmt.Fprintf(a.out, "Read grace:   %s\nOrphan grace: %s\n", read, orphan)
	return err
}
