package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/rebuild"
)

func (a *recoverCommands) backupVerifyCommand() *cobra.Command {
	var which snapshotFlags
	var deep bool
	cmd := &cobra.Command{
		Use:   "verify URL",
		Short: "Check that a snapshot can be restored completely",
		Long: "Checks that each object is in the backup, and that a rebuild would find every row. It changes nothing and needs no deployment.\n\n" +
			"Exit code 3 means that the snapshot is damaged or incomplete, or that its completeness cannot be verified.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			choice, err := a.snapshotChoice(&which)
			if err != nil {
				return err
			}
			return a.withBackup(cmd.Context(), args[0], node.ModeRead, func(d *backup.Destination) error {
				return a.verifySnapshot(cmd.Context(), d, choice, deep)
			})
		},
	}
	which.register(cmd.Flags())
	cmd.Flags().BoolVar(&deep, "deep", false, "download every object and verify its checksums")
	return cmd
}

func (a *app) verifySnapshot(ctx context.Context, d *backup.Destination, choice backup.Choice, deep bool) error {
	m, err := d.Choose(ctx, choice)
	if err != nil {
		return err
	}
	v, err := d.Verify(ctx, m, backup.VerifyOptions{Work: a.backupWork(), Deep: deep})
	if err != nil {
		return err
	}
	if err := a.printText(verificationOutput{v, verificationVerdict(v.OK())}); err != nil || v.OK() {
		return err
	}
	return &exitError{code: exitDamage, err: fmt.Errorf("snapshot %s failed verification; check an older one with --snapshot or --at, and see docs/guides/restore.md", m.ID)}
}

// verificationVerdict matches the exit code, as in fsck with the catalog.
func verificationVerdict(ok bool) check.Verdict {
	if ok {
		return check.Clean
	}
	return check.Damage
}

type verificationOutput struct {
	*backup.Verification
	Verdict check.Verdict `json:"verdict"`
}

func (o verificationOutput) Text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "Checked %s: %s in %s.\n", momentText(o.Snapshot), countOf(o.Rows, "row"), countOf(o.Streams, "stream"))
	writeSnapshotFindings(&b, *o.Report)
	if len(o.InDoubt) > 0 {
		fmt.Fprintf(&b, "A restore would undo %s that had not ended in this snapshot.\n", countOf(len(o.InDoubt), "transaction"))
	}
	if !o.OK() {
		return b.String()
	}
	b.WriteString(cmp.Or(completenessText(o.Snapshot), "The snapshot is complete.\n"))
	if o.Deep {
		b.WriteString("Every object is intact.\n")
	} else {
		b.WriteString("To check every byte, add --deep.\n")
	}
	return b.String()
}

func writeSnapshotFindings(b *strings.Builder, report rebuild.Report) {
	damagedText := func(d *rebuild.Damaged) string { return d.Key + ": " + d.Reason }
	writeLabelled(b, "Damaged", report.Damaged, damagedText)
	writeLabelled(b, "Missing", report.Missing, missingText)
	writeLabelled(b, "Accepted loss", report.Accepted, missingText)
	writeLabelled(b, "Note", report.Notes, func(note *string) string { return *note })
}

func writeLabelled[T any](b *strings.Builder, label string, items []T, text func(*T) string) {
	for i := range min(len(items), maxListed) {
		fmt.Fprintf(b, "%s: %s\n", label, printable.Text(text(&items[i])))
	}
	if len(items) > maxListed {
		fmt.Fprintf(b, "%s: %d more, which backup verify or fsck lists with --json\n", label, len(items)-maxListed)
	}
}
