package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/catalogfailover"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
)

const losslessEffects = `Declaring failovers lossless has these effects:
  - A promoted PostgreSQL server is trusted to have every acknowledged commit, so no offset skips and no producer is fenced.
  - If that is false and no evidence survives, records are lost unnoticed and their offsets are reused.
`

const unsupportedDeclaration = "PostgreSQL has no synchronous standby, so failovers are lossless only if its storage is replicated synchronously"

// catalogFailoverReport is what catalog-failover prints with --json.
type catalogFailoverReport struct {
	Declared    lostcommits.Failover  `json:"catalog_failover"`
	LostCommits *lostcommits.Evidence `json:"lost_commits,omitempty"`
	// Dismissed is set only with --dismiss-loss. It is false if there was no report.
	Dismissed *bool `json:"dismissed,omitempty"`
}

func (r catalogFailoverReport) text() string {
	text := fmt.Sprintf("Catalog failovers are declared %s.", r.Declared)
	if r.LostCommits != nil {
		text += " The database has lost commits, so they count as lossy until that report is dismissed; see strandline status."
	}
	if r.Dismissed == nil {
		return text
	}
	if *r.Dismissed {
		return "Dismissed the report of lost commits. " + text
	}
	return "There is no report of lost commits to dismiss. " + text
}

func (a *configureCommands) catalogFailoverCommand() *cobra.Command {
	var backend backendFlags
	var yes, dismiss bool
	cmd := &cobra.Command{
		Use:   "catalog-failover [lossless|lossy]",
		Short: "Show or declare whether database failovers keep every commit",
		Long: "Declare lossless only if PostgreSQL never promotes a server that lacks an acknowledged commit. With lossy, the default, " +
			"a failover at which a writer also fails can skip Kafka offsets and fail transactions. Evidence of a loss overrides lossless until it is dismissed.\n\n" +
			"The declaration is stored in the catalog and survives a rebuild.",
		Args: cobra.MaximumNArgs(1),
	}
	backend.register(cmd.Flags())
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&dismiss, "dismiss-loss", false, "clear the report of lost commits and its alert, once the cause is fixed")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if len(args) > 0 && !lostcommits.Failover(args[0]).Valid() {
			return usage("declaration %q: use lossless or lossy", args[0])
		}
		// In a settings file, the flag would make the chart's hook dismiss every loss.
		dismiss = dismiss && a.typed(cmd, "dismiss-loss")
		ctx, mode := cmd.Context(), node.ModeRead
		if len(args) > 0 || dismiss {
			mode = node.ModeWrite
		}
		t, err := backend.open(ctx, a.app, mode)
		if err != nil {
			return err
		}
		defer func() { err = closing(err, t) }()
		if len(args) > 0 {
			if err := a.declareFailover(ctx, t, lostcommits.Failover(args[0]), yes); err != nil {
				return err
			}
		}
		if !dismiss {
			return a.showFailover(ctx, t, nil)
		}
		dismissed, err := a.dismissLostCommits(ctx, t, yes)
		if err != nil {
			return err
		}
		return a.showFailover(ctx, t, &dismissed)
	}
	return cmd
}

func (a *configureCommands) declareFailover(ctx context.Context, t *tier, to lostcommits.Failover, yes bool) error {
	before, err := lostcommits.ReadFailover(ctx, t.Catalog)
	if err != nil {
		return err
	}
	if to == lostcommits.Lossless && to != before {
		replication, err := t.Direct.Server().StandbyStatus(ctx)
		if err != nil {
			return err
		}
		fmt.Fprint(a.err, losslessEffects)
		if replication.Known && !replication.Synchronous() {
			fmt.Fprintln(a.err, "strandline: warning:", unsupportedDeclaration)
		}
		if !yes && !a.confirmed(ctx, "Does every failover keep all commits?") {
			return usage("nothing was changed: pass --yes to confirm")
		}
	}
	return catalogfailover.Set(ctx, t.Catalog, to)
}

func (a *configureCommands) dismissLostCommits(ctx context.Context, t *tier, yes bool) (dismissed bool, _ error) {
	evidence, err := lostcommits.ReadEvidence(ctx, t.Catalog)
	if err != nil || evidence == nil {
		return false, err
	}
	fmt.Fprintln(a.err, "The database lost commits:", printable.Text(evidence.Detail))
	fmt.Fprintln(a.err, "Dismissing this report restores nothing. It ends the alert, and a lossless declaration is trusted again.")
	if !yes && !a.confirmed(ctx, "Dismiss the report?") {
		return false, usage("the report was kept: pass --yes to confirm")
	}
	return true, lostcommits.Dismiss(ctx, t.Catalog)
}

func (a *configureCommands) showFailover(ctx context.Context, t *tier, dismissed *bool) (err error) {
	report := catalogFailoverReport{Dismissed: dismissed}
	if report.Declared, err = lostcommits.ReadFailover(ctx, t.Catalog); err != nil {
		return err
	}
	if report.LostCommits, err = lostcommits.ReadEvidence(ctx, t.Catalog); err != nil {
		return err
	}
	return printResult(a.app, report, report.text())
}
