package cli

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/base/timetext"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
)

func (a *recoverCommands) backupPruneCommand() *cobra.Command {
	o := backup.PruneOptions{Now: time.Now}
	cmd := &cobra.Command{
		Use:   "prune URL",
		Short: "Permanently delete old snapshots and the objects that only they need",
		Long: "Keeps every snapshot of the last two hours, one per hour up to --keep, and the newest one before that period, so that any time in it can be restored. " +
			"Ages count back from the newest snapshot, so nothing expires after backups stop. It is safe while a backup runs, and if it is interrupted.\n\n" +
			"Exit code 3 means that nothing was deleted, because the newest snapshot failed verification or a manifest is unreadable.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.Validate(); err != nil {
				return err
			}
			o.Work = a.backupWork()
			return a.withBackup(cmd.Context(), args[0], node.ModeWrite, func(d *backup.Destination) error {
				pruned, err := d.Prune(cmd.Context(), o)
				if err != nil {
					return err
				}
				return a.printText(pruneOutput{pruned})
			})
		},
	}
	cmd.Flags().Var((*timetext.Duration)(&o.Keep), "keep", "how far back from the newest snapshot a restore can go, such as 7d; at least 2h (required)")
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "report what would be deleted and change nothing")
	cmd.Flags().BoolVar(&o.Force, "force", false, "do not verify the newest snapshot first; this can delete the last complete one")
	return cmd
}

type pruneOutput struct{ *backup.Pruned }

func (o pruneOutput) Text() string {
	var b strings.Builder
	verb := "Deleted"
	if o.DryRun {
		verb = "Dry run: nothing was changed. A prune would delete"
	}
	fmt.Fprintf(&b, "%s %s and %s (%s).\n", verb, countOf(o.DeletedSnapshots, "snapshot"), countOf(o.DeletedObjects, "object"), bytesText(o.DeletedBytes))
	if o.AbortedUploads > 0 {
		fmt.Fprintf(&b, "That does not count the parts of %s.\n", countOf(o.AbortedUploads, "abandoned upload"))
	}
	if o.KeptSnapshots > 0 {
		fmt.Fprintf(&b, "Kept %s, from %s to %s.\n", countOf(o.KeptSnapshots, "snapshot"), o.Oldest.Format(time.RFC3339), o.Newest.Format(time.RFC3339))
	}
	if o.RecentObjects > 0 {
		fmt.Fprintf(&b, "Kept %s that a running backup may need.\n", countOf(o.RecentObjects, "recent object"))
	}
	if o.UnknownObjects > 0 {
		fmt.Fprintf(&b, "Kept %s under %s.\n", countOf(o.UnknownObjects, "unrecognised object"), backup.DataPrefix)
	}
	for _, note := range o.Notes {
		fmt.Fprintf(&b, "Note: %s\n", note)
	}
	return b.String()
}
