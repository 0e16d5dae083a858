package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/selftest/auditbench"
	"github.com/strandline/strandline/internal/selftest/storebench"
)

// auditorBench is bench auditor's flags.
type auditorBench struct {
	url, only, dir string
	o              auditbench.Options
	raw            sizeFlag
	move           sizeFlag
	batch          sizeFlag
}

func (a *benchCommands) benchAuditorCommand() *cobra.Command {
	s := auditorBench{}
	cmd := &cobra.Command{
		Use:   "auditor --store URL",
		Short: "Benchmark compaction and garbage collection",
		Long: "Measures compaction throughput and CPU, server-side copying, requests per compacted GB, delete rate, and how a fixed " +
			"backlog's cost grows with the number of objects. Reports medians.\n\n" +
			"Takes two to three minutes. Writes several GiB under meta/doctor/ and deletes them on exit, including Ctrl-C. No other " +
			"keys are touched. Uses temporary catalogs under --dir.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.benchAuditor(cmd.Context(), s) },
	}
	f := cmd.Flags()
	d := auditbench.Defaults()
	f.StringVar(&s.url, "store", "", "bucket URL: "+node.StoreURLs)
	f.BoolVar(&s.o.Quick, "quick", false, "run a smoke test in seconds; results are not representative")
	f.StringVar(&s.only, "only", "", "run only parts matching this regular expression: settle, moves, streams, reap, debt")
	f.StringVar(&s.dir, "dir", "", "directory for temporary files (default: the system temporary directory)")
	f.IntVar(&s.o.Rounds, "rounds", 0, fmt.Sprintf("measurements per result (default %d)", d.Rounds))
	f.Var(&s.raw, "settle-bytes", fmt.Sprintf("uncompressed bytes per compaction (default %s)", bytesText(d.RawBytes)))
	f.Var(&s.move, "move-bytes", fmt.Sprintf("stored size of the object that gc rewrites (default %s)", bytesText(d.Move)))
	f.IntSliceVar(&s.o.Streams, "streams", nil, fmt.Sprintf("stream counts to compact, ascending (default %s)", strings.Trim(strings.Join(strings.Fields(fmt.Sprint(d.Streams)), ","), "[]")))
	f.IntVar(&s.o.Batches, "batches", 0, fmt.Sprintf("batches per stream count; their packs are merged at the end (default %d)", d.Batches))
	f.Var(&s.batch, "batch-bytes", fmt.Sprintf("uncompressed bytes per batch (default %s)", bytesText(d.Batch)))
	f.IntVar(&s.o.Objects, "objects", 0, fmt.Sprintf("objects to delete per round (default %d)", d.Objects))
	f.IntVar(&s.o.Standing, "standing", 0, fmt.Sprintf("existing objects in the backlog benchmark, which also runs with ten times as many (default %d)", d.Standing))
	f.IntVar(&s.o.Debt, "debt", 0, fmt.Sprintf("streams to compact and delete in the backlog benchmark (default %d)", d.Debt))
	return cmd
}

func (a *benchCommands) benchAuditor(ctx context.Context, s auditorBench) (err error) {
	s.url = withoutClass(s.url)
	o, err := s.options()
	if err != nil {
		return err
	}
	if o.Logger, err = a.loggerFrom(slog.LevelWarn); err != nil {
		return err
	}
	store, err := openMeasured(ctx, s.url)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	bare, err := storebench.Bare(ctx, s.url)
	if err != nil {
		return err
	}
	for i := range bare {
		defer func() { err = errors.Join(err, bare[i].Close()) }()
	}
	if len(bare) > 0 {
		o.Bare = &bare[0]
	}
	bar := a.progressOf(-1, "")
	o.Progress = func(done, total int, now string) { showMeasurement(bar, done, total, now) }
	report, err := auditbench.Run(ctx, store, o)
	_ = bar.Finish() // as in showMeasurement
	if err != nil {
		return err
	}
	if a.json {
		return a.printJSON(report)
	}
	return a.printAuditorBench(report)
}

// options reports every fault at once.
func (s auditorBench) options() (auditbench.Options, error) {
	o := s.o
	o.Dir, o.RawBytes, o.Move, o.Batch = s.dir, int64(s.raw), int64(s.move), int64(s.batch)
	var errs []error
	if s.url == "" {
		errs = append(errs, fmt.Errorf("--store is missing; use %s", node.StoreURLs))
	}
	if s.only != "" {
		re, err := regexp.Compile(s.only)
		if err != nil {
			errs = append(errs, fmt.Errorf("--only: %w", err))
		}
		o.Only = re
	}
	errs = append(errs, o.Validate())
	if err := errors.Join(errs...); err != nil {
		return o, usage("%w", err)
	}
	return o, nil
}
