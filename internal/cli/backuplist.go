package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
)

func (a *recoverCommands) backupListCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "list URL",
		Aliases: []string{"ls"},
		Short:   "List the snapshots in a backup",
		Long: "A snapshot has everything that was uploaded before it began, and nothing from after it finished. " +
			"This command reads only the manifests. Exit code 3 means that one is unreadable.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withBackup(cmd.Context(), args[0], node.ModeRead, func(d *backup.Destination) error { return a.listSnapshots(cmd.Context(), d) })
		},
	}
}

func (a *recoverCommands) listSnapshots(ctx context.Context, d *backup.Destination) error {
	listed, err := d.List(ctx)
	if err != nil {
		return err
	}
	if err := a.printText(snapshotList{listed}); err != nil {
		return err
	}
	for _, s := range listed {
		if s.Error != "" {
			return &exitError{code: exitDamage, err: fmt.Errorf("snapshot %s: %s", s.ID, s.Error)}
		}
	}
	return nil
}

type snapshotList struct {
	Snapshots []backup.Listed `json:"snapshots"`
}

func (l snapshotList) Text() string {
	if len(l.Snapshots) == 0 {
		return "No backup has finished yet.\n"
	}
	rows := [][]string{{"SNAPSHOT", "FINISHED", "OBJECTS", "SIZE", "COPIED", "NOTE"}}
	for _, s := range l.Snapshots {
		if s.Error != "" {
			rows = append(rows, []string{s.ID, "-", "-", "-", "-", "unreadable"})
			continue
		}
		note := ""
		if len(s.Damaged) > 0 {
			note = countOf(len(s.Damaged), "object") + " damaged in the source"
		} else if s.Incomplete != "" {
			note = "incomplete"
		}
		rows = append(rows, []string{s.ID, finishedText(s.Finished), countText(int64(s.Objects)), bytesText(s.Bytes), bytesText(s.CopiedBytes), note})
	}
	var b strings.Builder
	_ = table(&b, rows) // a Builder cannot fail
	return b.String()
}
