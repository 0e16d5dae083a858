package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/node"
)

const minAckEffects = `A minimum acknowledgement has these effects:
  - Appends that ask for less get the minimum, so none is acknowledged from one disk alone.
  - With shared, or while mirroring is off, every append waits for an upload.
`

// minAckReport is what min-ack prints with --json.
type minAckReport struct {
	Level acklevel.Level `json:"min_ack"`
}

func minAckText(level acklevel.Level) string {
	return fmt.Sprintf("The minimum acknowledgement is %s.", level)
}

func (a *configureCommands) minAckCommand() *cobra.Command {
	var backend backendFlags
	var yes bool
	cmd := &cobra.Command{
		Use:   "min-ack [LEVEL]",
		Short: "Show or set the minimum acknowledgement of all appends",
		Long: "LEVEL is local, mirrored or shared. Writers raise every append to it, whatever the protocol, the request or their --ack. " +
			"With mirrored or shared, no client can make a failover wait for a lease. The default is mirrored with PostgreSQL, and otherwise local, which is no minimum.\n\n" +
			"The level that you set survives upgrades and rebuilds.",
		Args: cobra.MaximumNArgs(1),
	}
	backend.register(cmd.Flags())
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		ctx, mode := cmd.Context(), node.ModeRead
		if len(args) > 0 {
			mode = node.ModeWrite
		}
		t, err := backend.open(ctx, a.app, mode)
		if err != nil {
			return err
		}
		defer func() { err = closing(err, t) }()
		if len(args) > 0 {
			if err := a.setMinAck(ctx, t, acklevel.Level(args[0]), yes); err != nil {
				return err
			}
			if err := mirror.AwaitWriters(ctx, t.Catalog); err != nil {
				return err
			}
		}
		level, err := acklevel.ReadMinimum(ctx, t.Catalog)
		if err != nil {
			return err
		}
		table := t.Catalog.Mirror()
		if level == acklevel.Mirrored && table.Known() != mirrortable.Enabled {
			fmt.Fprintln(a.err, "strandline: warning: mirroring is off, so every append waits for an upload; see strandline mirror enable")
		}
		return printResult(a.app, minAckReport{level}, minAckText(level))
	}
	return cmd
}

func (a *configureCommands) setMinAck(ctx context.Context, t *tier, level acklevel.Level, yes bool) error {
	if !level.Valid() {
		return usage("minimum acknowledgement %q: use local, mirrored or shared", level)
	}
	before, err := acklevel.ReadMinimum(ctx, t.Catalog)
	if err != nil {
		return err
	}
	if level != before && level != acklevel.Local {
		fmt.Fprint(a.err, minAckEffects)
		if !yes && !a.confirmed(ctx, "Set the minimum?") {
			return usage("nothing was changed: pass --yes to confirm")
		}
	}
	if err := acklevel.SetMinimum(ctx, t.Catalog, level); err != nil {
		return fmt.Errorf("set the minimum acknowledgement: %w", err)
	}
	return nil
}
