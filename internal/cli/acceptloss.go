package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/segment"
)

// lossFlags are how far an operator's word goes.
type lossFlags struct {
	yes, dryRun, withSound, unreadable, mirror, rebuild bool
}

func (a *recoverCommands) acceptLossCommand() *cobra.Command {
	var b backendFlags
	var f lossFlags
	cmd := &cobra.Command{
		Use:   "accept-loss KEY [STREAM]",
		Short: "Permanently mark rows in a missing or corrupt object as lost",
		Long: "Verifies the loss by reading the object twice from every bucket of its class. Refuses if any bucket has a valid copy or " +
			"is unreachable. Prints the affected rows and changes nothing without --yes.\n\n" +
			"Afterwards, reading these rows returns an error, the surrounding rows are read and compacted as usual, and the object is" +
			" deleted. Readable rows in the same range are lost too: copy them first, then pass --with-sound-rows.\n\n" +
			"Without STREAM, KEY must be a void slot: a published segment that was rejected and never became part of the log.\n\n" +
			"--mirror takes no KEY. It deletes the damaged mirrored rows that halt a takeover, and all later ones of that shard; new rows " +
			"reuse their positions. It also releases the keys of mirrored rows that a rebuild could not publish.\n\n" +
			"--rebuild takes no KEY. It accepts every loss that a rebuild or restore found or could not rule out, so that fsck, status and " +
			"reads of unmarked streams stop reporting it. Auditors then delete corrupt or restored objects with those rows, so put objects back and rebuild first.",
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case !f.mirror && !f.rebuild:
				return cobra.RangeArgs(1, 2)(cmd, args)
			case f.mirror && f.rebuild:
				return usage("use --mirror and --rebuild in separate commands")
			case len(args) > 0 || f.unreadable || f.withSound:
				return usage("--mirror and --rebuild take no KEY, STREAM, --unreadable or --with-sound-rows")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			stream := ""
			if len(args) == 2 {
				if stream = args[1]; stream == "" {
					return usage("STREAM is empty; omit it for a void slot")
				}
			}
			m := node.ModeRead
			if f.yes && !f.dryRun {
				m = node.ModeWrite
			}
			t, err := b.open(cmd.Context(), a.app, m)
			if err != nil {
				return err
			}
			defer func() { err = closing(err, t) }()
			if f.mirror {
				return a.acceptMirrorLoss(cmd.Context(), t, f)
			}
			if f.rebuild {
				return a.acceptRebuildLoss(cmd.Context(), t, f)
			}
			return a.acceptLoss(cmd.Context(), t, f, [2]string{args[0], stream})
		},
	}
	b.register(cmd.Flags())
	cmd.Flags().BoolVar(&f.yes, "yes", false, "permanently mark the rows as lost")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "verify the loss and print the affected rows without changing anything")
	cmd.Flags().BoolVar(&f.unreadable, "unreadable", false, "treat the object as lost if it exists but three reads of it are truncated")
	cmd.Flags().BoolVar(&f.mirror, "mirror", false, "accept the loss of damaged mirrored rows instead of an object")
	cmd.Flags().BoolVar(&f.rebuild, "rebuild", false, "accept the losses that a rebuild found or could not rule out, instead of an object")
	cmd.Flags().BoolVar(&f.withSound, "with-sound-rows", false, "also delete the rows in the range that are still readable")
	return cmd
}

// acceptLoss proves, prints and gives up what of names: a key and a stream, or none.
func (a *recoverCommands) acceptLoss(ctx context.Context, t *tier, f lossFlags, of [2]string) error {
	var loss *check.Loss
	var err error
	switch {
	case of[1] == "" && f.unreadable:
		return usage("--unreadable requires a STREAM")
	case f.unreadable:
		loss, err = check.ProveUnreadable(ctx, t.Catalog, t.Classes, of[0], of[1])
	case of[1] == "":
		loss, err = check.ProveVoid(ctx, t.Catalog, t.Classes, of[0])
	default:
		loss, err = check.ProveLoss(ctx, t.Catalog, t.Classes, of[0], of[1])
	}
	if err != nil {
		return err
	}
	accepted := f.yes && !f.dryRun && (loss.SoundRows == 0 || f.withSound)
	if accepted {
		// A crash before or after it is as before it or after it: one transaction, and a
		// second call says that there is nothing left to give up.
		if _, err := t.Catalog.AcceptLoss(ctx, of[0], of[1]); err != nil {
			return err
		}
	}
	if err := a.printLoss(loss, accepted); err != nil {
		return err
	}
	switch {
	case accepted || f.dryRun:
		return nil
	case loss.SoundRows > 0 && !f.withSound:
		return usage("nothing was changed: %s of those rows can still be read; copy them, then pass --with-sound-rows and --yes", countText(int64(loss.SoundRows)))
	default:
		return usage("nothing was changed: pass --yes to permanently mark those rows as lost")
	}
}

func (a *recoverCommands) printLoss(l *check.Loss, accepted bool) error {
	if a.json {
		return a.printJSON(struct {
			*check.Loss
			Accepted bool `json:"accepted"`
		}{l, accepted})
	}
	for _, line := range lookLines(l.Looks) {
		fmt.Fprintln(a.out, line)
	}
	inStream := ""
	if l.Stream != "" {
		inStream = fmt.Sprintf(" of stream %q", l.Stream)
	}
	verb := "would be marked lost"
	if accepted {
		verb = "marked lost"
	}
	for i := range l.Spans {
		s := &l.Spans[i]
		fmt.Fprintf(a.out, "rows %s to %s: %s%s, dated %s to %s\n", segment.Pos{Epoch: s.Epoch, Seq: s.First}, segment.Pos{Epoch: s.Epoch, Seq: s.Last},
			countOf(s.Rows, "row"), inStream, timeText(s.MinTime), timeText(s.MaxTime))
		for _, r := range s.Sound {
			if s.Misplaced {
				fmt.Fprintf(a.out, "  rows %d to %d (%s) are not where the catalog records them, but can be printed: strandline inspect --rows '%s'\n",
					r.First, r.Last, countText(int64(r.Rows)), l.Key)
				continue
			}
			fmt.Fprintf(a.out, "  rows %d to %d (%s) can still be read: strandline cat '%s' --from %s --to %s\n", r.First, r.Last, countText(int64(r.Rows)),
				printable.Name(l.Stream), segment.Pos{Epoch: s.Epoch, Seq: r.First}, segment.Pos{Epoch: s.Epoch, Seq: r.Last})
		}
	}
	_, err := fmt.Fprintf(a.out, "%s: %s %s\n", l.Key, countOf(l.Rows, "row"), verb)
	return err
}

// lookLines say what the looks at each bucket met; those that met the same are one line.
func lookLines(looks []check.LossLook) (lines []string) {
	times := map[check.LossLook]int{}
	for _, look := range looks {
		times[look]++
	}
	for _, look := range looks {
		switch n := times[look]; n {
		case 0: // said
		case 1:
			lines = append(lines, fmt.Sprintf("checked %s: %s", look.Bucket, look.Why))
		default:
			lines = append(lines, fmt.Sprintf("checked %s %d times, each time: %s", look.Bucket, n, look.Why))
		}
		delete(times, look)
	}
	return lines
}

func timeText(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339) }
