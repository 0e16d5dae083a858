package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

type rebuildFlags struct {
	backend                           backendFlags
	check                             proving
	yes, assumeStopped, force, dryRun bool
	ignorePossibleLoss, primaryLost   bool
}

func (a *recoverCommands) rebuildCommand() *cobra.Command {
	var f rebuildFlags
	cmd := &cobra.Command{
		Use:   "rebuild",
		Short: "Recreate a lost, corrupt or stale catalog from the bucket",
		Long: "Stop all Strandline processes first; the command refuses if it finds any, but can miss idle writers. Rows keep their positions, and new rows go to a new epoch. An existing catalog is " +
			"kept under another name and can no longer be used with this bucket. No object is deleted.\n\n" +
			"If the command is interrupted, run it again. Exit code 3 means that the catalog was rebuilt but rows are or may be missing, the listed Kafka transactions were undone, or deletes and settings may have been undone. " +
			"Reads, fsck and status report such a loss until you run strandline accept-loss --rebuild.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.rebuild(cmd.Context(), &f, a.inheritedFrom(cmd, "catalog"))
		},
	}
	f.backend.register(cmd.Flags())
	f.check.register(cmd.Flags())
	cmd.Flags().BoolVar(&f.yes, "yes", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&f.assumeStopped, "assume-stopped", false, fmt.Sprintf("skip the search for running processes and the %s wait for them to stop; unsafe if an auditor is still running", rebuild.StopWait))
	cmd.Flags().BoolVar(&f.force, "force", false, "rebuild even if writers or auditors are running; they stop serving until they are restarted on the new catalog")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "report what would be recovered and change nothing; safe on a live deployment")
	cmd.Flags().BoolVar(&f.ignorePossibleLoss, "ignore-possible-loss", false, "let reads skip missing rows whose streams are unknown, instead of failing for every stream that may have had them; later rebuilds keep skipping them")
	cmd.Flags().BoolVar(&f.primaryLost, "primary-lost", false, "make a replica the primary bucket because the primary is permanently lost; compacted rows may be missing and deleted rows may return")
	return cmd
}

func (a *recoverCommands) rebuild(ctx context.Context, f *rebuildFlags, catalogSource string) error {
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
	if cfg.Catalog != "" {
		cfg.CatalogSource = catalogSource
	}
	if err := checkRebuildDir(cfg); err != nil {
		return err
	}
	if !f.dryRun {
		if err := a.confirmRebuild(ctx, cfg, f.yes); err != nil {
			return err
		}
	}
	o := rebuild.Options{DryRun: f.dryRun, IgnorePossibleLoss: f.ignorePossibleLoss, PrimaryLost: f.primaryLost, Progress: stepPrinter(a.err)}
	if !f.force {
		o.Probes = node.LiveProbes()
	}
	if !f.assumeStopped {
		o.Wait = func(ctx context.Context, d time.Duration) error {
			select {
			case <-time.After(d):
			case <-ctx.Done():
			}
			return context.Cause(ctx)
		}
	}
	defer a.limitBatchMemory()()
	out, err := node.Rebuild(ctx, cfg, o)
	if err != nil {
		if exitCode(err) == exitDamage { // here that code promises a working catalog
			return &exitError{code: exitFailed, err: err}
		}
		return err
	}
	if err := a.printText(rebuildOutput{out}); err != nil || out.Exact() && len(out.InDoubt) == 0 {
		return err
	}
	return &exitError{code: exitDamage}
}

// checkRebuildDir reports a missing --dir without the usual advice to start a new deployment.
func checkRebuildDir(cfg node.Config) error {
	if len(cfg.Stores) > 0 {
		return nil
	}
	if err := cfg.Complete(); err != nil {
		return err
	}
	if _, err := os.Stat(cfg.Dir); errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%w: --dir %q does not exist; pass the directory that holds bucket/, or --catalog and --store", check.ErrNoDeployment, cfg.Dir)
	}
	return nil
}

// confirmRebuild prints what would be rebuilt, and asks unless yes is set.
func (a *recoverCommands) confirmRebuild(ctx context.Context, cfg node.Config, yes bool) error {
	if err := cfg.Complete(); err != nil {
		return err
	}
	specs, err := node.ParseStores(cfg.Stores)
	if err != nil {
		return err
	}
	fmt.Fprintf(a.err, "Catalog: %s\n", printable.Text(node.ShownCatalog(cfg.Catalog)))
	if node.IsPostgres(cfg.Catalog) {
		fmt.Fprintf(a.err, "Schema:  %s\n", printable.Text(cfg.SchemaInUse(ctx)))
	}
	for _, spec := range specs {
		for _, bucket := range spec.URLs {
			fmt.Fprintf(a.err, "Bucket:  %s\n", printable.Text(spec.Class+"="+objstore.Shown(bucket)))
		}
	}
	if !yes && !a.confirmed(ctx, "Every other catalog of this bucket will stop working. Stop all writers, readers and auditors first. Replace this catalog?") {
		return usage("nothing was changed: pass --yes to replace the catalog, or --dry-run to see what would be recovered")
	}
	return nil
}

// stepPrinter prints each step, and the progress of a long one every few seconds.
func stepPrinter(w io.Writer) func(step string, done, total int) {
	var current string
	var printed time.Time
	return func(step string, done, total int) {
		switch {
		case step != current:
			fmt.Fprintln(w, step)
		case time.Since(printed) < 2*time.Second:
			return
		case total > 0:
			fmt.Fprintf(w, "  %s of %s\n", countText(int64(done)), countText(int64(total)))
		default:
			fmt.Fprintf(w, "  %s\n", countText(int64(done)))
		}
		current, printed = step, time.Now()
	}
}

type rebuildOutput struct{ node.Rebuilt }

const salvageAdvice = "Once strandline ready succeeds for a writer, strandline quarantine ls --dir DIR lists its unpublished rows, and strandline salvage --all --dir DIR appends them.\n"

// maxListed bounds the findings of each kind in the text report.
const maxListed = 100

func (o rebuildOutput) Text() string {
	var b strings.Builder
	verb := "Recovered"
	if o.DryRun {
		verb = "Dry run: nothing was changed. A rebuild would recover"
	}
	fmt.Fprintf(&b, "%s %s in %s from %s.\n", verb, countOf(o.Rows, "row"), countOf(o.Streams, "stream"), countOf(o.Objects, "object"))
	o.writeFindings(&b)
	o.writeInDoubt(&b)
	if o.KeptUnfinished {
		fmt.Fprintf(&b, "The incomplete catalog of an interrupted rebuild is kept as %s. If that rebuild replaced a catalog, it has the same name with an earlier time.\n", o.KeptAs)
	} else if o.KeptAs != "" {
		fmt.Fprintf(&b, "The previous catalog is kept as %s.\n", o.KeptAs)
	}
	if slices.ContainsFunc(o.Missing, func(m rebuild.Missing) bool { return !m.Mirrored }) {
		b.WriteString("If you have copies of these objects, put them back and rebuild again.\n")
	}
	if o.ExpiryHeld && !o.DryRun {
		b.WriteString("No rows expire until you check strandline retention ls and strandline topology show, and run strandline retention confirm.\n")
	}
	if slices.ContainsFunc(o.Missing, func(m rebuild.Missing) bool { return m.Possible && !strings.HasPrefix(m.Stream, "~") }) {
		b.WriteString("Reads of a stream that may have lost rows fail at that range and report where to resume. To let them skip it, rebuild with --ignore-possible-loss.\n")
	}
	o.writeUnaccepted(&b)
	if !o.DryRun && o.Epoch > 0 {
		fmt.Fprintf(&b, "Epoch %d is open with %s. Start the writers on their old directories.\n%s", o.Epoch, countOf(o.Shards, "shard"), salvageAdvice)
	}
	return b.String()
}

func (o rebuildOutput) writeFindings(b *strings.Builder) {
	if o.Verified {
		rows := "No rows are"
		if len(o.Accepted) > 0 {
			rows = "Apart from the accepted losses, no rows are"
		}
		fmt.Fprintf(b, "%s missing up to the last known slot of each shard. The loss of newer slots cannot be detected.\n", rows)
	}
	for _, m := range o.Missing[:min(len(o.Missing), maxListed)] {
		fmt.Fprintf(b, "Missing: %s\n", missingText(&m))
	}
	for _, m := range o.Accepted[:min(len(o.Accepted), maxListed)] {
		fmt.Fprintf(b, "Accepted loss: %s\n", missingText(&m))
	}
	for _, d := range o.Damaged[:min(len(o.Damaged), maxListed)] {
		fmt.Fprintf(b, "Damaged: %s: %s\n", d.Key, d.Reason)
	}
	if max(len(o.Missing), len(o.Accepted), len(o.Damaged)) > maxListed {
		fmt.Fprintf(b, "In total: %s, %s and %s. To list them all, run strandline rebuild --dry-run --json.\n",
			countOf(len(o.Missing), "missing range"), countOf(len(o.Accepted), "accepted range"), countOf(len(o.Damaged), "damaged object"))
	}
	for _, note := range o.Notes {
		fmt.Fprintf(b, "Note: %s\n", note)
	}
}

func (o rebuildOutput) writeUnaccepted(b *strings.Builder) {
	if len(o.Unaccepted) == 0 {
		return
	}
	for i := range o.Unaccepted[:min(len(o.Unaccepted), maxListed)] {
		fmt.Fprintf(b, "Not accepted: %s\n", &o.Unaccepted[i])
	}
	if !o.DryRun {
		b.WriteString("This stays reported until you " + acceptRebuildAdvice + ".\n")
	}
}

// writeInDoubt lists them all, because a later run cannot.
func (o rebuildOutput) writeInDoubt(b *strings.Builder) {
	label := "In doubt"
	if o.DryRun {
		label = "Would be undone"
	}
	for _, t := range o.InDoubt {
		fmt.Fprintf(b, "%s: transaction %d", label, t.Number)
		if t.ID != "" {
			fmt.Fprintf(b, " of %q", t.ID)
		}
		if len(t.Partitions) > 0 {
			fmt.Fprintf(b, " in %s", printable.Text(strings.Join(t.Partitions, ", ")))
		}
		b.WriteByte('\n')
	}
	if len(o.InDoubt) > 0 && o.DryRun {
		b.WriteString("The bucket does not show that these transactions have ended, which is normal for open and recent ones while writers run.\n" +
			"This dry run has undone none. A rebuild would undo them with their group offsets, even if their commits were acknowledged.\n")
	} else if len(o.InDoubt) > 0 {
		b.WriteString("A rebuild undoes the transactions in doubt, with their group offsets, even if their commits were acknowledged. Save this list.\n" +
			"Applications that commit their input offsets in transactions repeat that work after a restart. Others must send the records again.\n")
	}
}

func missingText(m *rebuild.Missing) string {
	text := fmt.Sprintf("shard %d", m.Shard)
	if m.Stream != "" && m.Stream != segment.AuditStream(m.Shard) {
		text = fmt.Sprintf("stream %q", m.Stream)
	}
	if text += fmt.Sprintf(", from %d.%d", m.Epoch, m.First); m.OpenEnded {
		text += " to an unknown end"
	} else if m.Last != 0 {
		text += fmt.Sprintf(" to %d.%d", m.Epoch, m.Last)
	}
	if m.Rows > 0 {
		text += ", " + countOf(m.Rows, "row")
	}
	if m.Key != "" {
		text += ", in " + m.Key
	}
	return text + ": " + m.Reason
}
