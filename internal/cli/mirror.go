package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/node"
)

const (
	enableEffects = `Enabling the mirror has these effects:
  - Writers without --ack acknowledge rows once they are also in PostgreSQL, encrypted.
    While PostgreSQL is unreachable, those appends wait for the bucket instead, from format level 0.8.0.
  - Mirrored rows survive a database failover only with a synchronous standby.
`
	disableEffects = `Disabling the mirror has these effects:
  - Mirrored rows are uploaded to the bucket, and their encryption keys are deleted.
  - Every append waits for the bucket, which is slower and costs more requests.
  - If strandline min-ack is local, writers without --ack use local instead: a lost disk can lose acknowledged rows.
`
	// drainReportEvery spaces the lines in which disable names what it waits for.
	drainReportEvery = 10 * time.Second
	// drainReportShards bounds the shards that one such report names.
	drainReportShards = 8
)

type mirrorFlags struct {
	caller callerFlags
	yes    bool
	minAck string
}

func (a *configureCommands) mirrorCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "mirror",
		Short: "Enable, disable or show the catalog's copy of unpublished rows",
		Long: "The mirror is on by default with PostgreSQL. Writers copy rows to the PostgreSQL catalog, encrypted, before they acknowledge them (ack=mirrored). " +
			"Such rows survive the loss of a writer's disk. Without the mirror, an append with ack=mirrored waits for the bucket.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	var f mirrorFlags
	enable := f.command(a, "enable", node.ModeWrite, a.enableMirror)
	enable.Short = "Enable the mirror, and make mirrored the default acknowledgement"
	enable.Long = "This undoes mirror disable. It needs a PostgreSQL catalog, and a role that may create tables in its schema. " +
		"Running writers without --ack switch to mirrored before the command returns."
	enable.Flags().StringVar(&f.minAck, "min-ack", "", "also set the minimum acknowledgement, as strandline min-ack does")
	disable := f.command(a, "disable", node.ModeWrite, a.disableMirror)
	disable.Short = "Upload the mirrored rows, delete their keys and disable the mirror"
	disable.Long = "Asks each shard's owner to upload its mirrored rows, and waits until they are published. A shard whose writer is down needs a new owner first. " +
		"Afterwards, every append waits for the bucket. If the minimum acknowledgement is local, writers without --ack acknowledge locally instead. " +
		"The mirror stays off after restarts, upgrades and rebuilds.\n\n" +
		"If the command is interrupted, mirrored appends wait for the bucket until you run it again or run mirror enable."
	f.caller.register(disable.Flags())
	for _, change := range []*cobra.Command{enable, disable} {
		change.Flags().BoolVar(&f.yes, "yes", false, "do not ask for confirmation")
	}
	status := f.command(a, "status", node.ModeRead, a.showMirror)
	status.Short = "Show whether the mirror is enabled, and which rows it holds"
	cmd.AddCommand(enable, disable, status)
	return cmd
}

// mirrorRun is one mirror command on an open deployment.
type mirrorRun struct {
	*tier
	flags       *mirrorFlags
	status      mirrortable.Status // when the command began
	unsupported bool
}

func (f *mirrorFlags) command(a *configureCommands, name string, mode node.Mode, run func(context.Context, *mirrorRun) error) *cobra.Command {
	var backend backendFlags
	cmd := &cobra.Command{Use: name, Args: cobra.NoArgs}
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		ctx, r := cmd.Context(), &mirrorRun{flags: f}
		if r.tier, err = backend.open(ctx, a.app, mode); err != nil {
			return err
		}
		defer func() { err = closing(err, r.tier) }()
		store := r.Catalog.Mirror()
		_, r.unsupported = store.(catalog.NoMirror)
		if r.status, err = store.Status(ctx); err != nil {
			return err
		}
		return run(ctx, r)
	}
	backend.register(cmd.Flags())
	return cmd
}

// mirrorSwitched is what enable and disable print with --json.
type mirrorSwitched struct {
	Enabled bool `json:"enabled"`
	Changed bool `json:"changed"`
}

func (a *configureCommands) confirmMirror(ctx context.Context, r *mirrorRun, effects, question string) error {
	fmt.Fprint(a.err, effects)
	if !r.flags.yes && !a.confirmed(ctx, question) {
		return usage("nothing was changed: pass --yes to confirm")
	}
	return nil
}

func (a *configureCommands) enableMirror(ctx context.Context, r *mirrorRun) error {
	if r.unsupported {
		return fmt.Errorf("%w, because SQLite is on the writer's own disk; use --catalog postgres://..., or a bucket outside the data directory", mirrortable.ErrUnsupported)
	}
	if !r.status.Enabled || r.status.Draining {
		if err := a.confirmMirror(ctx, r, enableEffects, "Enable the mirror?"); err != nil {
			return err
		}
	}
	if r.flags.minAck != "" {
		if err := a.setMinAck(ctx, r.tier, acklevel.Level(r.flags.minAck), r.flags.yes); err != nil {
			return err
		}
	}
	if err := acklevel.ChooseMirror(ctx, r.Catalog, true); err != nil {
		return fmt.Errorf("enable the mirror: %w", err)
	}
	changed, err := mirror.Enable(ctx, r.Catalog, r.Classes)
	switch {
	case err != nil && changed:
		return fmt.Errorf("the mirror is enabled, but the command did not finish: %w; run strandline mirror enable again", err)
	case err != nil:
		return fmt.Errorf("enable the mirror: %w", err)
	case !changed:
		return printResult(a.app, mirrorSwitched{Enabled: true}, "The mirror is already enabled.")
	}
	return printResult(a.app, mirrorSwitched{Enabled: true, Changed: true}, "The mirror is enabled. Writers without --ack now use mirrored.")
}

func (a *configureCommands) disableMirror(ctx context.Context, r *mirrorRun) error {
	chosen, err := acklevel.ReadChoices(ctx, r.Catalog)
	if err != nil {
		return err
	}
	// Without this choice, the next writer would enable the mirror.
	keepsOff := !r.unsupported && !chosen.NoMirror
	if r.status.Enabled || keepsOff {
		if err := a.confirmMirror(ctx, r, disableEffects, "Disable the mirror?"); err != nil {
			return err
		}
	}
	if !r.unsupported {
		if err := acklevel.ChooseMirror(ctx, r.Catalog, false); err != nil {
			return fmt.Errorf("disable the mirror: %w", err)
		}
	}
	var reported time.Time
	changed, err := mirror.Disable(ctx, r.Catalog, r.Classes, func(backlogs []mirror.Backlog) {
		if time.Since(reported) >= drainReportEvery {
			a.requestUploads(ctx, r, backlogs)
			reported = time.Now()
		}
	})
	switch {
	case errors.Is(err, mirror.ErrReenabled):
		return err
	case err != nil:
		return fmt.Errorf("disable the mirror: %w; run strandline mirror disable again to finish", err)
	case !changed && !keepsOff:
		return printResult(a.app, mirrorSwitched{}, "The mirror is already disabled.")
	}
	return printResult(a.app, mirrorSwitched{Changed: true}, "The mirror is disabled, and stays so until you run mirror enable. Appends wait for the bucket. If strandline min-ack is local, writers without --ack use local instead.")
}

// requestUploads reports what disable waits for, and spares it the wait for --segment-age.
func (a *configureCommands) requestUploads(ctx context.Context, r *mirrorRun, backlogs []mirror.Backlog) {
	for _, b := range backlogs[:min(len(backlogs), drainReportShards)] {
		rows := countOf(b.Rows, "mirrored row")
		if b.Rows == 0 {
			rows = "any rows from before the database restarted or failed over"
		}
		fmt.Fprintf(a.err, "Waiting until shard %d of epoch %d has published %s\n", b.Chain.Shard, b.Chain.Epoch, rows)
	}
	if more := len(backlogs) - drainReportShards; more > 0 {
		fmt.Fprintf(a.err, "Waiting for %s\n", countOf(more, "more shard"))
	}
	asked := map[string]bool{}
	for _, b := range backlogs {
		row, err := r.Catalog.Chain(ctx, b.Chain)
		if err != nil || asked[row.Address] {
			continue // Disable reports a catalog that is unreachable
		}
		asked[row.Address] = true
		if err := a.requestUpload(ctx, r, b); err != nil && ctx.Err() == nil {
			fmt.Fprintf(a.err, "strandline: warning: cannot ask the owner of shard %d to upload now: %s; if it is down, start a writer, on any disk\n", b.Chain.Shard, printable.Text(err.Error()))
		}
	}
}

func (a *configureCommands) requestUpload(ctx context.Context, r *mirrorRun, b mirror.Backlog) error {
	ctx, cancel := context.WithTimeout(ctx, drainReportEvery)
	defer cancel()
	owner, err := a.ownerOf(ctx, r.tier, &r.flags.caller, b.Chain)
	if err != nil {
		return err
	}
	return owner.Flush(ctx)
}
