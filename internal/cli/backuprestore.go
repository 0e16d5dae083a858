package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/rebuild"
)

type restoreFlags struct {
	backend backendFlags
	check   proving
	which   snapshotFlags
	request backup.RestoreRequest
	yes     bool
}

func (a *recoverCommands) backupRestoreCommand() *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use:   "restore URL",
		Short: "Create a deployment from a snapshot, in an empty bucket and catalog",
		Long: "Restores the rows, topics, groups, users, ACLs, settings and events. The erasures of all later snapshots apply too. The result has a new deployment ID, and its new Kafka records follow a gap in offsets. " +
			"To bring one topic or stream back into a running deployment, use strandline backup undelete.\n\n" +
			"If the command is interrupted, run it again. Exit code 3 means that the deployment was restored without the listed rows or objects.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.checkRestoreFlags(cmd, &f); err != nil {
				return err
			}
			return a.withBackup(cmd.Context(), args[0], node.ModeRead, func(d *backup.Destination) error { return a.restoreSnapshot(cmd.Context(), d, &f) })
		},
	}
	flags := cmd.Flags()
	f.backend.register(flags)
	f.check.register(flags)
	f.which.register(flags)
	flags.StringArrayVar(&f.request.Filter.Prefixes, "only", nil, "copy only what the streams with this prefix need, such as topics/orders/; reads of other streams may fail; repeatable")
	flags.BoolVar(&f.request.KeepID, "keep-id", false, "keep the deployment ID and replace its surviving --catalog, so that deletes after the snapshot stay in effect; stop all its processes first")
	flags.BoolVar(&f.request.SkipDamaged, "skip-damaged", false, "omit objects that are missing or corrupt in the backup; rows may be lost, and deleted rows may return")
	flags.BoolVar(&f.request.IncludeUnsearched, "include-unsearched", false, "also restore rows that were already deleted when a later erasure ran; repeat that erasure afterwards")
	flags.BoolVar(&f.yes, "yes", false, "do not ask before --keep-id replaces the catalog")
	return cmd
}

func (a *recoverCommands) checkRestoreFlags(cmd *cobra.Command, f *restoreFlags) (err error) {
	only := f.request.Filter.Prefixes
	if slices.Contains(only, "") {
		return usage("--only needs the start of a stream name, such as topics/orders/")
	}
	if f.request.KeepID && len(only) > 0 {
		return usage("--keep-id with --only would lose the deployment's other streams; to get one topic or stream back, use strandline backup undelete")
	}
	// A rehearsal in a directory must not reach the production settings.
	for _, flag := range []string{"store", "catalog"} {
		if source := a.inheritedFrom(cmd, flag); source != "" && a.typed(cmd, "dir") {
			return usage("nothing was changed: --%s is set by %s and overrides --dir; remove that setting, or omit --dir", flag, source)
		}
	}
	f.request.Choice, err = a.snapshotChoice(&f.which)
	return err
}

func (a *recoverCommands) restoreSnapshot(ctx context.Context, d *backup.Destination, f *restoreFlags) error {
	log, err := a.loggerFrom(slog.LevelWarn)
	if err != nil {
		return err
	}
	f.check.on(&f.backend, log, false)
	f.backend.cache.log = log
	cfg, err := f.backend.config()
	if err != nil {
		return err
	}
	if err := cfg.Complete(); err != nil {
		return err
	}
	if f.request.KeepID && !f.yes {
		shown := printable.Text(node.ShownCatalog(cfg.Catalog))
		if !a.confirmed(ctx, fmt.Sprintf("Rows appended after the snapshot will be marked as lost. Replace the catalog %s?", shown)) {
			return usage("nothing was changed: pass --yes to let --keep-id replace the catalog %s", shown)
		}
	}
	f.request.Work = a.backupWork()
	f.request.Started = func(m backup.Moment, resumed bool) {
		verb := "Restoring"
		if resumed {
			verb = "Continuing the restore of"
		}
		fmt.Fprintf(a.err, "%s %s.\n%s\n", verb, momentText(m), d.PruneAdvice(ctx, m.ID))
	}
	restored, err := d.RestoreInto(ctx, cfg, f.request)
	if errors.Is(err, backup.ErrDamaged) || exitCode(err) == exitDamage { // here that code promises a working deployment
		return &exitError{code: exitFailed, err: err}
	}
	if err != nil {
		return err
	}
	if err := a.printText(restoreOutput{restored, f.request.Filter.Prefixes}); err != nil || !restored.Lossy() {
		return err
	}
	return &exitError{code: exitDamage}
}

type restoreOutput struct {
	*backup.Restored
	Only []string `json:"only,omitempty"`
}

func (o restoreOutput) Text() string {
	var b strings.Builder
	subject := "It has"
	if o.Lossy() || len(o.Only) > 0 {
		subject = "With the exceptions below, it has"
	}
	fmt.Fprintf(&b, "Restored snapshot %s.\n%s everything that was uploaded before %s, and nothing from after %s.\n",
		o.Snapshot.ID, subject, o.Snapshot.Began.Format(snapshotTimeLayout), finishedText(o.Snapshot.Finished))
	b.WriteString(completenessText(o.Snapshot))
	writeLabelled(&b, "Not restored intact", o.Skipped, func(d *rebuild.Damaged) string { return d.Key + ": " + d.Reason })
	o.writeErasures(&b)
	if len(o.Only) > 0 {
		fmt.Fprintf(&b, "Only the streams that start with %s were restored. Reads of others may fail.\n", printable.Text(strings.Join(o.Only, " or ")))
	} else {
		fmt.Fprintf(&b, "Recovered %s in %s.\n", countOf(o.Rows, "row"), countOf(o.Streams, "stream"))
	}
	writeSnapshotFindings(&b, *o.Report)
	rebuildOutput{node.Rebuilt{Report: o.Report}}.writeInDoubt(&b)
	if o.Resumed && len(o.OffsetGaps) > 0 {
		b.WriteString("Each interrupted run may have added another gap of the same size.\n")
	}
	if o.ExpiryHeld {
		b.WriteString("No rows expire until you check strandline retention ls and strandline topology show, and run strandline retention confirm.\n")
	}
	if o.KeptAs != "" && o.Resumed {
		fmt.Fprintf(&b, "The previous catalog is kept as %s. If an interrupted run replaced one, that has the same name with an earlier time.\n", o.KeptAs)
	} else if o.KeptAs != "" {
		fmt.Fprintf(&b, "The previous catalog is kept as %s.\n", o.KeptAs)
	}
	if o.Deployment == o.Snapshot.Deployment {
		b.WriteString("The deployment ID is unchanged, and later deletes stay in effect.\n")
	} else {
		fmt.Fprintf(&b, "The new deployment ID is %s. Deletes and changes of access after the snapshot are undone.\n", o.Deployment)
	}
	b.WriteString(o.writersAdvice() + "Restart Kafka clients, and start a backup to a new destination.\n")
	rebuildOutput{node.Rebuilt{Report: o.Report}}.writeUnaccepted(&b)
	if o.Incomplete() {
		b.WriteString(missingRowsAdvice)
	}
	return b.String()
}

func (o restoreOutput) writeErasures(b *strings.Builder) {
	writeLabelled(b, "Not searched by an erasure", o.Unsearched, func(stream *string) string { return *stream })
	if len(o.Unsearched) > 0 {
		b.WriteString("These streams had rows that were already deleted when a later erasure ran, so those are omitted. " +
			"To get them, use --include-unsearched, or strandline backup undelete --include-purged, and then repeat that erasure.\n")
	}
	if o.ErasureDoubt != "" {
		fmt.Fprintf(b, "Erased rows may have returned, because %s. Repeat the erasures that followed this snapshot.\n", o.ErasureDoubt)
	}
}

// writersAdvice protects the old directories, which can have the only copy of rows from after the snapshot.
func (o restoreOutput) writersAdvice() string {
	if o.Deployment != o.Snapshot.Deployment {
		return "Start the writers on new, empty directories. Keep the old ones, which may have the only copy of later rows.\n"
	}
	return "Start the writers on their old directories, which may have the only copy of later rows.\n" + salvageAdvice
}

const missingRowsAdvice = `Reads stop at the missing rows. Kafka consumers get CORRUPT_MESSAGE ("Invalid message"), even if they had already read them. To continue:
  1. Run strandline cat STREAM. Its error names the position POS after the missing rows.
  2. Read on with strandline cat STREAM --from POS --ndjson. In a partition, note the first row's offset.
  3. Stop each group that is stuck there, and run strandline groups reset GROUP --topic TOPIC:PARTITION --to-offset OFFSET.
     If no row follows yet, use END from strandline topics describe TOPIC, before producers start.
`
