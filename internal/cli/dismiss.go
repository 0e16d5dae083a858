package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/server/volumes"
)

func (a *recoverCommands) quarantineDismiss() *cobra.Command {
	var b backendFlags
	cmd := &cobra.Command{
		Use: "dismiss WRITER", Short: "Stop reporting rows that a failover may have left on a lost disk",
		Long: "WRITER is the address or ID that status shows. This deletes no rows: if the disk returns, they can still be salvaged. " +
			"With the ID of a departed writer's volume, it only removes that volume from status.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			t, err := b.open(cmd.Context(), a.app, node.ModeWrite)
			if err != nil {
				return err
			}
			defer func() { err = closing(err, t) }()
			if forgotten, err := volumes.Forget(cmd.Context(), t.Catalog, args[0]); err != nil {
				return err
			} else if forgotten {
				if a.json {
					return a.printJSON([]stranded.Failover{})
				}
				fmt.Fprintf(a.out, "Removed volume %s from status.\n", args[0])
				return nil
			}
			dismissed, err := dismiss(cmd.Context(), t.Catalog, args[0])
			if err != nil {
				return err
			}
			if a.json {
				return a.printJSON(dismissed)
			}
			if len(dismissed) == 0 {
				fmt.Fprintf(a.out, "Erasures no longer report the quarantined rows of %s.\n", printable.Text(args[0]))
			}
			for _, f := range dismissed {
				fmt.Fprintf(a.out, "Dismissed the failover of shard %d from %s; its last safe position is %s.\n", f.Shard, printable.Text(f.Name()), f.LastSafePos())
			}
			return nil
		},
	}
	b.register(cmd.Flags())
	return cmd
}

func dismiss(ctx context.Context, cat catalog.Catalog, writer string) ([]stranded.Failover, error) {
	failovers, err := stranded.List(ctx, cat)
	if err != nil {
		return nil, err
	}
	failovers = slices.DeleteFunc(failovers, func(f stranded.Failover) bool { return f.Address != writer && f.Writer.String() != writer })
	quarantines, err := stranded.ListQuarantined(ctx, cat)
	if err != nil {
		return nil, err
	}
	quarantines = slices.DeleteFunc(quarantines, func(q stranded.Quarantined) bool { return q.Address != writer && q.Writer.String() != writer })
	for _, q := range quarantines {
		if err := stranded.ForgetQuarantined(ctx, cat, q.Dir); err != nil {
			return nil, err
		}
	}
	if len(failovers)+len(quarantines) == 0 {
		return nil, fmt.Errorf("%w: no failover from writer %q is reported; see strandline status", catalog.ErrNotFound, writer)
	}
	return failovers, journal.Batch(ctx, func(ctx context.Context) error {
		for _, f := range failovers {
			detail := fmt.Sprintf("an operator dismissed the rows that writer %s may hold after position %s", f.Name(), f.LastSafePos())
			if err := cat.Audit(ctx, "dismissed", f.Chain().String(), detail); err != nil {
				return err
			}
			if err := f.Dismiss(ctx, cat); err != nil {
				return err
			}
		}
		return nil
	})
}
