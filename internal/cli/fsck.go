package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// fsckAtOnce is how many objects fsck looks into at once: footers are small, and a
// round trip each.
const fsckAtOnce = 32

func (a *diagnoseCommands) fsckCommand() *cobra.Command {
	var b backendFlags
	cfg := check.Config{Concurrency: fsckAtOnce}
	var noFooters, allowGarbage bool
	cmd := &cobra.Command{
		Use:   "fsck",
		Short: "Check that the bucket and catalog are consistent",
		Long: "Reads every catalog reference and each object's footer. Changes nothing and is safe on a running deployment. The " +
			"verdicts are:\n\n" +
			"  clean       no problems found (exit 0)\n" +
			"  garbage     unreferenced objects (exit 1): pending ones are deleted after their grace, leaked ones by auditor --sweep," +
			" unknown ones never\n" +
			"  unsettled   an uploaded segment is not in the catalog or, with --settled, any work is pending (exit 1)\n" +
			"  unlisted    the store's listings omit live objects, so backups, moves and rebuilds are at risk (exit 3)\n" +
			"  corrupt     an object is corrupt, but its live rows have a valid copy; or a journal record is missing or corrupt (exit 3; rotten in JSON)\n" +
			"  damage      rows are missing or corrupt (exit 3)\n" +
			"  unreadable  the bucket responds, but reads of some objects fail (exit 5)\n\n" +
			"Rows marked lost with accept-loss are listed but do not affect the verdict. If the bucket or catalog is unreachable, " +
			"fsck exits 5 without a verdict.\n\n" +
			"With --no-catalog or --backup, it checks that a rebuild would find every row, as backup verify does, and exits 3 if not. It does not look for garbage.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case b.source.indexed():
				return a.fsckWithoutCatalog(cmd.Context(), &b, cfg.Deep)
			case cfg.Sample < 0:
				return usage("--sample %d: use 1 for all, or N for one object in N", cfg.Sample)
			case noFooters && (cfg.Deep || cfg.Sample > 1):
				return usage("--no-footers cannot be used with --deep or --sample")
			case allowGarbage && cfg.Settled:
				return usage("--allow-garbage cannot be used with --settled")
			case noFooters:
				cfg.Sample = -1
			}
			return a.fsck(cmd.Context(), &b, cfg, allowGarbage)
		},
	}
	b.register(cmd.Flags())
	f := cmd.Flags()
	b.source.registerWithoutRows(f)
	f.BoolVar(&cfg.Deep, "deep", false, "download and verify all live data and all published segments")
	f.BoolVar(&cfg.Settled, "settled", false, "also fail on any pending task, upload or unreferenced object; use after auditor --once")
	f.BoolVar(&allowGarbage, "allow-garbage", false, "exit 0 for the verdicts garbage and unsettled, which put no row at risk")
	f.IntVar(&cfg.Sample, "sample", 1, "read only one in N objects; all are still checked for existence")
	f.BoolVar(&noFooters, "no-footers", false, "only compare the bucket listing with the catalog")
	return cmd
}

func (a *diagnoseCommands) fsck(ctx context.Context, b *backendFlags, cfg check.Config, allowGarbage bool) (err error) {
	t, err := b.open(ctx, a.app, node.ModeRead)
	if err != nil {
		return err
	}
	defer func() { err = closing(err, t) }()
	bar := a.progress(-1, "objects")
	cfg.Progress = func(_, bytes int64) { _ = bar.Set64(bytes) } // a bar that cannot be drawn is no reason to stop
	report, err := check.Fsck(ctx, witness.RegisteredOnly(t.Catalog), t.Classes, cfg)
	_ = bar.Finish() // likewise
	if err == nil && report.Verdict == check.Clean {
		err = addUnregistered(ctx, t, report)
	}
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		err = context.Cause(ctx) // names the signal
	}
	if err != nil {
		return fmt.Errorf("fsck could not finish, no verdict: %w", err)
	}
	if err := a.printReport(report); err != nil {
		return err
	}
	if allowGarbage && (report.Verdict == check.Garbage || report.Verdict == check.Unsettled) {
		return nil
	}
	return verdictExit(report.Verdict)
}

// addUnregistered withdraws a clean verdict while reads fail for a slot that is too young for Fsck to judge.
func addUnregistered(ctx context.Context, t *tier, r *check.Report) error {
	slots, err := t.Witness.Unregistered(ctx)
	for _, s := range slots {
		r.Owed = append(r.Owed, check.OwedItem{What: "object", ID: s.Key, Why: s.Error()})
		r.OwedTotal, r.Verdict = r.OwedTotal+1, check.Unsettled
	}
	return err
}

func verdictExit(v check.Verdict) error {
	switch v {
	case check.Damage, check.Rotten, check.Unlisted:
		return &exitError{code: exitDamage}
	case check.Unreadable:
		return &exitError{code: exitUnavailable}
	case check.Garbage, check.Unsettled:
		return &exitError{code: exitFailed}
	default:
		return nil
	}
}

func (a *diagnoseCommands) printReport(r *check.Report) error {
	if a.json {
		return a.printJSON(r)
	}
	in := func(bucket string) string { // of a set, another one may be whole
		if bucket == "" {
			return ""
		}
		return ", in " + bucket
	}
	for _, d := range r.Damage {
		fmt.Fprintf(a.out, "damage   %s: %s%s\n", damagedText(&d), d.Why, in(d.Bucket))
	}
	for _, d := range r.Unaccepted {
		fmt.Fprintf(a.out, "damage   a rebuild's loss is not accepted yet: %s\n", d.Why)
	}
	for _, o := range r.Rotten {
		sound := ""
		if o.SoundIn != "" {
			sound = "; a valid copy of its rows is in " + o.SoundIn
		}
		fmt.Fprintf(a.out, "corrupt  %s: %s%s%s\n", o.Key, o.Why, in(o.Bucket), sound)
	}
	for _, o := range r.Unreadable {
		fmt.Fprintf(a.out, "unreadable %s: %s%s\n", o.Key, o.Why, in(o.Bucket))
	}
	for _, o := range r.Unlisted {
		fmt.Fprintf(a.out, "unlisted %s: it exists, but the listing omits it%s\n", o.Key, in(o.Bucket))
	}
	for _, d := range r.Lost {
		fmt.Fprintf(a.out, "lost     %s: marked lost by an operator or a rebuild\n", damagedText(&d))
	}
	if len(r.Lost) > 0 {
		fmt.Fprintln(a.out, "A rebuild marks possible losses as well as known ones; strandline rebuild --dry-run distinguishes them.")
	}
	for _, g := range r.Garbage {
		fmt.Fprintf(a.out, "%-8s %s (%s): %s%s\n", g.State, g.Key, bytesText(g.Bytes), g.Why, in(g.Bucket))
	}
	for _, o := range r.Owed {
		fmt.Fprintf(a.out, "owed     %s %s: %s%s\n", o.What, o.ID, o.Why, in(o.Bucket))
	}
	if r.MissingTotal > 0 {
		fmt.Fprintf(a.out, "missing  %s, which the auditor will restore; --json lists them\n", countOf(r.MissingTotal, "slot replica"))
	}
	a.printDead(r.Dead, time.Now())
	return a.printSum(r)
}

func damagedText(d *check.DamageItem) string {
	rows := fmt.Sprintf("epoch %d rows %d to %d", d.Epoch, d.First, d.Last)
	switch {
	case d.Epoch == 0 && d.Key == "" && d.Stream == "":
		return "catalog"
	case d.Last == 0:
		rows = fmt.Sprintf("epoch %d", d.Epoch)
	case d.Stream != "":
		rows = fmt.Sprintf("stream %q %s", d.Stream, rows)
	}
	if d.Key != "" {
		rows += ": " + d.Key
	}
	return rows
}

// printSum is the last line, and what to do next.
func (a *diagnoseCommands) printSum(r *check.Report) error {
	looked := countOf(r.Footers, "footer")
	if r.Chunks > 0 {
		looked += fmt.Sprintf(" and %s (%s)", countOf(r.Chunks, "chunk"), bytesText(r.ChunkBytes))
	}
	if r.Skipped > 0 {
		looked += fmt.Sprintf(", %s not read", countOf(r.Skipped, "object"))
	}
	verdict := string(r.Verdict)
	if r.Verdict == check.Rotten {
		verdict = "corrupt"
	}
	fmt.Fprintf(a.out, "%s: %s, %s; %s in %s; read %s; %s waiting (%s)\n",
		verdict, countOf(r.Objects, "object"), bytesText(r.Bytes), countOf(r.Refs, "ref"), countOf(r.Streams, "stream"), looked,
		countText(r.Waiting), bytesText(r.WaitingBytes))
	_, err := fmt.Fprintf(a.out, "damage %s, corrupt %s, unreadable %s, garbage %s (pending %s, leaked %s, unknown %s), accepted as lost %s%s\n",
		countText(r.DamageTotal+int64(len(r.Unaccepted))), countText(r.RottenTotal), countText(r.UnreadableTotal), countText(r.GarbageTotal), countText(r.PendingTotal),
		countText(r.LeakedTotal), countText(r.UnknownTotal), countOf(r.LostTotal, "range"), nextStep(r))
	return err
}

func nextStep(r *check.Report) string {
	awaitsRebuild := func(g check.GarbageItem) bool { return strings.Contains(g.Why, "strandline rebuild") }
	published := func(d check.DamageItem) bool { return d.Key != "" || d.Stream != "" || d.Last == 0 }
	inJournal := func(o check.RottenItem) bool { return strings.HasPrefix(o.Key, segment.JournalPrefix) }
	switch {
	case len(r.Damage) > 0 && !slices.ContainsFunc(r.Damage, published):
		return "\nnext: restore the mirror key if it is missing, or restart the old writer on its disk; otherwise save the rows that cat can read, and run strandline accept-loss --mirror"
	case r.DamageTotal > 0:
		return "\nnext: run strandline explain KEY for each object; restore it from a replica or backup, or run strandline accept-loss"
	case len(r.Unaccepted) > 0:
		return "\nnext: " + acceptRebuildAdvice
	case slices.ContainsFunc(r.Rotten, inJournal):
		return "\nnext: run strandline auditor --once, which replaces the journal's records with a checkpoint of the catalog; do not rebuild before that"
	case r.RottenTotal > 0:
		return "\nnext: run strandline explain KEY for each object; overwrite the corrupt copy with a valid one, or run strandline rebuild if you put a lost slot back"
	case r.UnlistedTotal > 0:
		return "\nnext: " + objcopy.OmittedAdvice + "; then take a backup, and check older ones with strandline backup verify"
	case r.UnreadableTotal > 0:
		return "\nnext: run fsck again; if the same objects fail, run strandline explain KEY for each"
	case r.LeakedTotal > 0 && r.LostTotal > 0:
		return "\nnext: run strandline rebuild if you put a lost object back; otherwise strandline auditor --once --sweep deletes leaked objects"
	case r.LeakedTotal > 0:
		return "\nnext: strandline auditor --once --sweep deletes leaked objects"
	case r.OwedTotal > 0 && r.GarbageTotal == 0:
		return "\nnext: strandline auditor --once runs due work (add --settle-age 0 to compact recent slots); the rest waits for its grace; strandline status shows failing jobs"
	case r.UnknownTotal > 0:
		return "\nnext: run strandline explain KEY for each unknown object, because no auditor deletes those"
	case slices.ContainsFunc(r.Garbage, awaitsRebuild):
		return "\nnext: run strandline rebuild to recover the rows of the slots that were put back; auditors delete the other pending objects after their grace"
	case r.PendingTotal > 0:
		return "\nnext: pending objects are harmless, and normal after a delete, compaction or rebuild; keep an auditor running, which deletes them after their grace; strandline explain KEY shows when"
	}
	return ""
}
