package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/service/node"
	"github.com/strandline/strandline/internal/state/forgotten"
	"github.com/strandline/strandline/internal/state/formatlevel"
	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/state/packing"
)

// upgradeEffects leaves out what the deployment already has.
func upgradeEffects(level formatlevel.Level, keepsCompression bool) string {
	text := "The upgrade has these effects:\n"
	if !keepsCompression {
		text += "  - Kafka batches are stored and fetched as their producer compressed them, so consumers need that codec.\n"
	}
	if level < formatlevel.Release05 {
		text += "  - Features that need a newer format level become available, such as catalog-failover lossless.\n"
	}
	if level < formatlevel.Release06 {
		text += "  - A damaged slot no longer delays the deletion of later ones.\n"
		text += "  - Deletion protection becomes available.\n"
	}
	if level < formatlevel.Release07 {
		text += "  - A request to many streams takes one entry of each shard's producer window, instead of one per stream.\n"
	}
	return text + "  - Versions up to 0.6.0 can never use this deployment again. First upgrade all processes, and all programs that read the bucket.\n"
}

// upgradeReport is what upgrade prints with --json.
type upgradeReport struct {
	Upgraded bool `json:"upgraded"`
	// Changed is false if the deployment was already at the newest level.
	Changed bool `json:"changed"`
}

func (a *app) upgradeCommand() *cobra.Command {
	var backend backendFlags
	var yes bool
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Raise an older deployment to the newest format level",
		Long: "Kafka batches then keep their compression, catalog failovers can be declared lossless, and a damaged slot does not delay the deletion of others. Versions up to 0.6.0 can no longer use the deployment.\n\n" +
			"Run it once, after all processes and all programs that read the bucket have this version. It rewrites no data, needs no restart, and cannot be undone. " +
			"A deployment that this version created does not need it.",
		Args: cobra.NoArgs,
	}
	backend.register(cmd.Flags())
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		t, err := backend.open(cmd.Context(), a, node.ModeWrite)
		if err != nil {
			return err
		}
		defer func() { err = closing(err, t) }()
		changed, err := a.upgrade(cmd.Context(), t, yes)
		if err != nil {
			return err
		}
		text := "The deployment is already at the newest format level."
		if changed {
			text = "Upgraded the deployment to the newest format level."
		}
		return printResult(a, upgradeReport{Upgraded: true, Changed: changed}, text)
	}
	return cmd
}

func (a *app) upgrade(ctx context.Context, t *tier, yes bool) (changed bool, _ error) {
	level, err := formatlevel.Read(ctx, t.Catalog)
	if err != nil {
		return false, err
	}
	stage, err := packing.Read(ctx, t.Catalog)
	if err != nil {
		return false, err
	}
	if level == formatlevel.Newest && stage == packing.Done {
		// Nothing is left to confirm, but an interrupted run may not have recorded the level in the bucket.
		return false, formatlevel.Upgrade(ctx, t.Catalog)
	}
	fmt.Fprint(a.err, upgradeEffects(level, stage == packing.Done))
	if !yes && !a.confirmed(ctx, "Upgrade the deployment?") {
		return false, usage("nothing was changed: pass --yes to confirm")
	}
	// PostgreSQL shows the release of a session only once that is a second old.
	if err := wakeup.Wait(ctx, time.Second); err != nil {
		return false, err
	}
	err = journal.Batch(ctx, func(ctx context.Context) error {
		if err := formatlevel.Upgrade(ctx, t.Catalog); err != nil {
			return err
		}
		// The last checkpoint may be that of an older release, which has no events.
		if err := journal.RequestCheckpoint(ctx, t.Catalog); err != nil {
			return err
		}
		return t.Catalog.Audit(ctx, "upgrade", "format level", "raised, so older releases refuse the deployment")
	})
	if errors.Is(err, forgotten.ErrOlderProcess) {
		return false, fmt.Errorf("nothing was changed: %w", err)
	}
	if err != nil || stage == packing.Done {
		return err == nil, err
	}
	return true, packing.Apply(ctx, t.Catalog)
}
