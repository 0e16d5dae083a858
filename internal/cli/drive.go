package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/selftest/drive"
)

// driveFlag is a flag that some drives have.
type driveFlag string

const (
	driveEvents   driveFlag = "events"
	driveShards   driveFlag = "shards"
	driveConsumer driveFlag = "consumer"
	driveSegments driveFlag = "segments"
)

func (a *benchCommands) driveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drive",
		Short: "Run crash recovery and retention self-tests",
		Long: "Each self-test creates a small deployment in --dir, runs a crash or retention scenario, and prints one line per check. " +
			"Exits 0 if all checks pass and 1 otherwise.\n\n" +
			"The files are kept for inspection until the next self-test in that directory deletes them. A directory with other " +
			"contents is refused.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	for _, d := range drives() {
		cmd.AddCommand(a.oneDrive(d))
	}
	return cmd
}

// driveUsage is what one drive is called with.
type driveUsage struct {
	name, short, long string
	flags             []driveFlag
}

func drives() []driveUsage {
	return []driveUsage{
		{
			drive.Recovery, "Test that a killed writer recovers from its disk",
			"Appends --events rows, acknowledges a third of them, kills the writer before it uploads anything, and restarts it. " +
				"Checks that the rows, their order and the consumer's cursor are intact.",
			[]driveFlag{driveEvents, driveConsumer},
		},
		{
			drive.Affinity, "Test that only a shard's owner can write to it",
			"Starts one writer per shard. Checks that other writers can read a shard but cannot write to it or own it, then kills and restarts them all.",
			[]driveFlag{driveEvents, driveShards},
		},
		{
			drive.Shared, "Test that uploaded rows survive the loss of a writer's disk",
			"Starts --shards writers on one bucket, kills one and deletes its disk. Checks that readers and a new owner get every published row from the bucket.",
			[]driveFlag{driveEvents, driveShards, driveConsumer},
		},
		{
			drive.GC, "Test that retention frees a writer's disk",
			"Appends --events rows, acknowledges three quarters of them, and runs retention. Checks that disk usage falls and the " +
				"retained rows are intact, including after a kill and restart.",
			[]driveFlag{driveEvents, driveConsumer, driveSegments},
		},
		{
			drive.SharedGC, "Test that retention deletes objects from the bucket",
			"Runs retention with --shards writers and an auditor. Checks that the owner, a reader and a new owner with an empty disk " +
				"see the same rows, and that other shards are unaffected. Takes a few seconds.",
			[]driveFlag{driveEvents, driveShards, driveConsumer, driveSegments},
		},
	}
}

func (a *benchCommands) oneDrive(d driveUsage) *cobra.Command {
	o := drive.Defaults(d.name)
	size := sizeFlag(o.SegmentBytes)
	cmd := &cobra.Command{
		Use: d.name, Short: d.short, Long: d.long, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("log-level") {
				a.logLevel = "warn" // what each writer does is the drive's own affair
			}
			log, err := a.logger()
			if err != nil {
				return err
			}
			o.SegmentBytes, o.Logger = int64(size), log
			return a.drive(cmd, d.name, o)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Dir, "dir", "", "working directory (required); must be new, empty or from an earlier self-test, whose files are deleted")
	for _, flag := range d.flags {
		switch flag {
		case driveEvents:
			f.IntVar(&o.Events, "events", o.Events, fmt.Sprintf("rows to append, at most %d", drive.MaxEvents))
		case driveShards:
			f.Uint32Var(&o.Shards, "shards", o.Shards, fmt.Sprintf("number of shards, each with its own writer, %d to %d", drive.LeastShards, drive.MaxShards))
		case driveConsumer:
			f.StringVar(&o.Consumer, "consumer", o.Consumer, "name of the durable consumer")
		case driveSegments:
			f.Var(&size, "segment-bytes", "seal a segment at this payload size, 64B to 256MiB")
			f.IntVar(&o.MinRetained, "min-retained-segments", o.MinRetained, fmt.Sprintf("minimum number of full segments to keep, 1 to %d", drive.MaxMinRetained))
		}
	}
	return cmd
}

func (a *benchCommands) drive(cmd *cobra.Command, name string, o drive.Options) error {
	r, err := drive.Run(cmd.Context(), name, o)
	if errors.Is(err, drive.ErrOptions) || errors.Is(err, drive.ErrDir) {
		return usage("%w", err)
	}
	if err != nil {
		return err
	}
	if err := a.printDrive(r); err != nil {
		return err
	}
	if err := r.Divergence(); err != nil {
		return &exitError{code: exitFailed, err: fmt.Errorf("drive %s: %w", name, err)}
	}
	return nil
}

func (a *benchCommands) printDrive(r *drive.Report) error {
	if a.json {
		return a.printJSON(r)
	}
	rows := [][]string{{"CLAIM", "HOLDS"}}
	for _, c := range r.Claims {
		holds := "yes"
		if r.Unjudged(c) {
			holds = "not judged"
		} else if !c.Holds() {
			holds = "no: " + c.Err.Error()
		}
		rows = append(rows, []string{c.Name, holds})
	}
	if err := table(a.out, rows); err != nil {
		return err
	}
	for _, f := range r.Figures {
		if _, err := fmt.Fprintf(a.out, "%s %s\n", f.Name, countText(f.Value)); err != nil {
			return err
		}
	}
	verdict := "holds"
	if r.Stopped != nil {
		verdict = "does not hold: it was not finished"
	} else if !r.Holds() {
		verdict = "does not hold"
	}
	_, err := fmt.Fprintf(a.out, "drive %s %s\n", r.Drive, verdict)
	return err
}
