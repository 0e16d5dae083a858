package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/forgotten"
)

// upgradeEffects leaves out what the deployment already has.
func upgradeEffects(level formatlevel.Level, acks acklevel.Change) string {
	text := "The upgrade has these effects:\n"
	if level < formatlevel.Release06 {
		text += "  - Kafka batches are stored and fetched as their producer compressed them, so consumers need that codec.\n"
	}
	if level < formatlevel.Release08 {
		text += "  - The pending receipt of an erasure that searches many streams takes less space in the catalog.\n"
		text += "  - With PostgreSQL, appends continue during a database outage until the leases end. Some reads make one more bucket request per shard.\n"
	}
	if level < formatlevel.Newest {
		text += "  - Versions up to 0.7.0 can never use this deployment again. First upgrade all processes, and all programs that read the bucket.\n"
	}
	if acks.EnablesMirror() {
		text += "  - Writers copy rows to PostgreSQL before they acknowledge them. To avoid that, first run: strandline mirror disable\n"
	}
	if acks.To.Minimum != acks.From.Minimum {
		text += fmt.Sprintf("  - The minimum acknowledgement becomes %s, for every client. To keep it, first run: strandline min-ack %s\n", acks.To.Minimum, acks.From.Minimum)
	}
	return text
}

// upgradeReport is what upgrade prints with --json.
type upgradeReport struct {
	Upgraded bool `json:"upgraded"`
	// Changed is false if the deployment already had the newest level and defaults.
	Changed bool `json:"changed"`
}

func (a *configureCommands) upgradeCommand() *cobra.Command {
	backend := backendFlags{keepLevel: true}
	var yes, force bool
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Give an older deployment the newest format level and defaults",
		Long: "With PostgreSQL, the minimum acknowledgement becomes mirrored, unless you have chosen a minimum or disabled mirroring. " +
			"Versions up to 0.7.0 can no longer use the deployment.\n\n" +
			"Run it once, after all processes and all programs that read the bucket have this version. It rewrites no data and needs no restart. The format level cannot be lowered again. " +
			"A deployment that this version created does not need it.",
		Args: cobra.NoArgs,
	}
	backend.register(cmd.Flags())
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&force, "force", false, "continue although older processes are connected to the database; those of this deployment stop working")
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		t, err := backend.open(cmd.Context(), a.app, node.ModeWrite)
		if err != nil {
			return err
		}
		defer func() { err = closing(err, t) }()
		older := formatlevel.RefuseIfSeen
		if force {
			older = formatlevel.Fence
		}
		changed, err := a.upgrade(cmd.Context(), t, yes, older)
		if err != nil {
			return err
		}
		text := "The deployment is already at the newest format level, and has the current defaults or your own choices."
		if changed {
			text = "Upgraded the deployment to the newest format level and defaults."
		}
		return printResult(a.app, upgradeReport{Upgraded: true, Changed: changed}, text)
	}
	return cmd
}

func (a *configureCommands) upgrade(ctx context.Context, t *tier, yes bool, older formatlevel.OlderProcesses) (changed bool, _ error) {
	level, err := formatlevel.Read(ctx, t.Catalog)
	if err != nil {
		return false, err
	}
	acks, err := t.AckDefault().Plan(ctx)
	if err != nil {
		return false, err
	}
	oldFormat := level < formatlevel.Newest
	if changed = oldFormat || acks.Needed(); changed {
		fmt.Fprint(a.err, upgradeEffects(level, acks))
		if !yes && !a.confirmed(ctx, "Upgrade the deployment?") {
			return false, usage("nothing was changed: pass --yes to confirm")
		}
	}
	if err := formatlevel.Migrate(ctx, t.Direct, t.Classes, older); err != nil {
		return false, err
	}
	if oldFormat {
		err = upgradeFormat(ctx, t, older)
	} else {
		// An interrupted run may not have recorded the level in the bucket.
		err = formatlevel.Upgrade(ctx, t.Catalog)
	}
	if err != nil {
		return false, err
	}
	return changed, upgradeAcks(ctx, t, acks)
}

// upgradeAcks returns once running writers apply the new settings.
func upgradeAcks(ctx context.Context, t *tier, acks acklevel.Change) error {
	if err := t.AckDefault().Apply(ctx, acks); err != nil {
		return fmt.Errorf("set the default acknowledgement: %w; run strandline upgrade again", err)
	}
	if !acks.Needed() {
		return nil
	}
	if err := t.Catalog.Audit(ctx, "upgrade", "acknowledgements", fmt.Sprint("the minimum is ", acks.To.Minimum)); err != nil {
		return err
	}
	return mirror.AwaitWriters(ctx, t.Catalog)
}

func upgradeFormat(ctx context.Context, t *tier, older formatlevel.OlderProcesses) error {
	raise := formatlevel.Upgrade
	if older == formatlevel.Fence {
		raise = formatlevel.ForceUpgrade
	}
	// PostgreSQL shows the release of a session only once that is a second old.
	if err := wakeup.Wait(ctx, time.Second); err != nil {
		return err
	}
	err := journal.Batch(ctx, func(ctx context.Context) error {
		if err := raise(ctx, t.Catalog); err != nil {
			return err
		}
		return t.Catalog.Audit(ctx, "upgrade", "format level", "raised, so older releases refuse the deployment")
	})
	if errors.Is(err, forgotten.ErrOlderProcess) {
		return fmt.Errorf("the format level stays at 0.7.0: %w", err)
	}
	return err
}
