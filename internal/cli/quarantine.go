package cli

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/localtier"
)

// whatQuarantineIs is said in every help text that needs it.
const whatQuarantineIs = "When a shard is taken over or its epoch is closed, the old writer may have acknowledged rows that it never uploaded. It " +
	"moves them to DIR/writer/quarantine. They are not part of the log and are never deleted automatically, " +
	"except that rows which were probably not acknowledged expire after a week."

func (a *recoverCommands) quarantineCommand() *cobra.Command {
	return parentCommand(&cobra.Command{
		Use:   "quarantine",
		Short: "List or delete rows left unpublished by a takeover",
		Long:  whatQuarantineIs + "\nUse salvage to append them again, or quarantine rm to delete them.",
	}, a.quarantineLs(), a.quarantineRm(), a.quarantineDismiss())
}

func (a *recoverCommands) quarantineLs() *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use: "ls", Short: "List quarantined directories and their row counts", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			list, err := localtier.ListQuarantine(cmd.Context(), filepath.Join(dir, node.WriterDir))
			if err != nil {
				return err
			}
			return a.printQuarantine(list)
		},
	}
	cmd.Flags().StringVar(&dir, "dir", node.DefaultDir(), "the writer's data directory")
	return cmd
}

func (a *recoverCommands) printQuarantine(list []localtier.Quarantine) error {
	out := make([]health.Quarantine, len(list))
	for i := range list {
		out[i] = health.QuarantineOf(&list[i])
	}
	if a.json {
		return a.printJSON(out)
	}
	rows := [][]string{{"DIRECTORY", "EPOCH", "SHARD", "ROWS", "BYTES", "STATE"}}
	for i, q := range out {
		state := quarantineState(q.State)
		if !q.Expires.IsZero() && !list[i].Salvaged {
			state = "probably not acknowledged; held until " + q.Expires.Format(time.RFC3339)
		}
		if q.Damage != "" {
			state += ": " + q.Damage
		}
		rows = append(rows, []string{q.Dir, num(q.Epoch), num(q.Shard), countText(int64(q.Rows)), bytesText(q.Bytes), state})
	}
	return table(a.out, rows)
}

// chosen finds a quarantined directory by its path, or by its name below dir.
func chosen(ctx context.Context, dir, name string) (localtier.Quarantine, error) {
	root := filepath.Join(dir, node.WriterDir)
	if filepath.Base(name) != name {
		abs, err := filepath.Abs(name)
		if err != nil {
			return localtier.Quarantine{}, err
		}
		root = filepath.Dir(filepath.Dir(abs)) // of DIR/writer/quarantine/NAME
	}
	list, err := localtier.ListQuarantine(ctx, root)
	if err != nil {
		return localtier.Quarantine{}, err
	}
	for _, q := range list {
		if filepath.Base(q.Dir) == filepath.Base(name) {
			return q, nil
		}
	}
	return localtier.Quarantine{}, fmt.Errorf("%s is not a quarantined directory; see strandline quarantine ls", name)
}

func (a *recoverCommands) quarantineRm() *cobra.Command {
	var dir string
	var yes, dryRun bool
	cmd := &cobra.Command{
		Use: "rm DIRECTORY", Short: "Permanently delete a quarantined directory and its rows",
		Long: "Prints the affected rows and deletes nothing without --yes. DIRECTORY is a path or a name from quarantine ls.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			q, err := chosen(cmd.Context(), dir, args[0])
			if err != nil {
				return err
			}
			removed := yes && !dryRun
			if removed {
				if err := localtier.RemoveQuarantine(cmd.Context(), q); err != nil {
					return err
				}
			}
			if err := a.printRemoved(&q, removed); err != nil {
				return err
			}
			if !yes && !dryRun {
				return usage("nothing was deleted: pass --yes to permanently delete those rows")
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&dir, "dir", node.DefaultDir(), "the writer's data directory")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm the deletion")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "print what would be deleted without deleting it")
	return cmd
}

func (a *recoverCommands) printRemoved(q *localtier.Quarantine, removed bool) error {
	if a.json {
		return a.printJSON(struct {
			health.Quarantine
			Removed bool `json:"removed"`
		}{health.QuarantineOf(q), removed})
	}
	verb := "would be deleted"
	if removed {
		verb = "deleted"
	}
	what := fmt.Sprintf("%s in %s (%s) missing from the log", countOf(q.Rows, "row"), countOf(q.Segments, "segment"), bytesText(q.Bytes))
	switch {
	case q.Damage != "":
		what = fmt.Sprintf("%s that cannot be read (%s)", bytesText(q.Bytes), q.Damage)
	case !q.Judged:
		what = fmt.Sprintf("%s (%s), not yet compared with the log,", countOf(q.Rows, "row"), bytesText(q.Bytes))
	case q.Salvaged:
		what = fmt.Sprintf("%s (%s), all salvaged,", countOf(q.Rows, "row"), bytesText(q.Bytes))
	}
	_, err := fmt.Fprintf(a.out, "%s: %s %s\n", q.Dir, what, verb)
	return err
}

// quarantineState is the text for a state as JSON has it.
func quarantineState(state string) string {
	switch state {
	case "waits":
		return "awaiting salvage"
	case "not judged yet":
		return "not yet compared with the log"
	}
	return state
}
