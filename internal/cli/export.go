package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/export"
	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

type exportFlags struct {
	backend         backendFlags
	caller          callerFlags
	options         export.Options
	to, part, until string
	server          string
	columns         []string
	published       bool
}

func (a *rowCommands) exportCommand() *cobra.Command {
	var f exportFlags
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Write streams or a topic to Parquet or NDJSON files, each row once",
		Long: "The destination is the checkpoint: the same command continues after an interruption, and a later run adds only new rows. " +
			"The first run fixes the deployment, the selection, the format, the columns, the partitioning, --since and the number of parts. --until may change.\n\n" +
			"The columns are stream, position, time and payload. Kafka records also have partition, offset, key and headers. " +
			"Aborted and undecided records are left out.\n\n" +
			"--decode and --column add columns from the payload. A row that does not decode or fit keeps its payload, and the column error says why. " +
			"With --decode otlp, the path of a --column starts with attributes, resource, scope_attributes or body.\n\n" +
			"With --server, it needs only a token with the read scope, and exports the selected streams that the token may read.\n\n" +
			"Only uploaded rows are exported, so the command first waits for the writers to upload the rest. If some remain, it keeps its files and exits with 5.\n\n" +
			"While files hold rows that were erased or purged, every run names them and exits with 3. --remove-erased deletes those rows from the files. " +
			"Retention and other deletes do not reach exported files.\n\n" + withoutCatalogHelp,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.runExport(cmd, &f) },
	}
	flags, o := cmd.Flags(), &f.options
	f.backend.register(flags)
	f.backend.source.register(flags)
	f.caller.register(flags)
	flags.StringVar(&f.server, "server", "", askServer)
	flags.StringVar(&o.Prefix, "prefix", "", "export the streams whose name starts with this text; '' selects all")
	flags.StringVar(&o.Topic, "topic", "", "export this Kafka topic, instead of --prefix")
	flags.StringVar(&f.to, "to", "", "the destination: a directory, or an s3://, minio://, azblob:// or gs:// URL")
	flags.StringVar((*string)(&o.Format), "format", string(export.Parquet), "parquet or ndjson")
	flags.StringVar((*string)(&o.Decode), "decode", "", "otlp writes OpenTelemetry log records as columns, such as service, severity, body and attributes")
	flags.StringArrayVar(&f.columns, "column", nil, "add a column from JSON payloads, as PATH:TYPE or PATH:TYPE=NAME; the types are string, int64, float64, bool and timestamp; can be repeated up to "+strconv.Itoa(export.MaxColumns)+" times")
	flags.StringVar((*string)(&o.PartitionBy), "partition-by", "", "day or hour: write folders such as day=2027-01-04/, by each row's time in UTC")
	flags.StringVar(&f.part, "part", "1/1", "export part I of N, written I/N; parts divide the streams, and can share a --to or each have their own")
	flags.StringVar(&o.SinceText, "since", "", "only rows at or after this time: a date, a time, or a duration such as 7d before the destination's first run")
	flags.StringVar(&f.until, "until", "", "leave rows at or after this time to a later run: a date, a time, or a duration such as 1h before now")
	flags.BoolVar(&o.SkipExpired, "skip-expired", false, "continue if rows expired, were deleted or were lost before they were exported, or if earlier files hold stale rows")
	flags.BoolVar(&o.RemoveErased, "remove-erased", false, "permanently delete erased and purged rows from earlier files, by rewriting only the files that hold them")
	flags.BoolVar(&f.published, "published", false, "succeed even if acknowledged rows are not uploaded yet; a later run adds them")
	flags.StringVar((*string)(&o.MissingFile), "missing-file", "", "if an interrupted run's last file is missing: moved counts its rows as exported, and lost exports them again")
	return cmd
}

func (f *exportFlags) check(a *rowCommands, cmd *cobra.Command) (err error) {
	o := &f.options
	byPrefix := a.typed(cmd, "prefix") // other commands have a setting of this name
	if byPrefix == (o.Topic != "") {
		return usage("pass either --prefix or --topic on the command line; --prefix '' selects all streams")
	}
	if !byPrefix {
		o.Prefix = ""
	}
	if o.MissingFile != "" && !a.typed(cmd, "missing-file") {
		return usage("--missing-file describes one file, so it must be on the command line; remove the setting")
	}
	if f.to == "" || f.to == "-" {
		return usage("--to needs a directory, or an s3://, minio://, azblob:// or gs:// URL; to print rows, use strandline cat")
	}
	part, parts, _ := strings.Cut(f.part, "/")
	o.Part, err = strconv.Atoi(part)
	if err == nil {
		o.Parts, err = strconv.Atoi(parts)
	}
	if err != nil {
		return usage("--part %q: use I/N, such as 2/8", f.part)
	}
	for _, text := range f.columns {
		column, err := export.ParseColumn(text)
		if err != nil {
			return err
		}
		o.Columns = append(o.Columns, column)
	}
	o.Since, err = a.moment("--since", o.SinceText)
	if err != nil {
		return err
	}
	o.Until, err = a.moment("--until", f.until)
	return firstOf(err, o.Validate())
}

func (a *rowCommands) runExport(cmd *cobra.Command, f *exportFlags) (err error) {
	if err := f.check(a, cmd); err != nil {
		return err
	}
	ctx := cmd.Context()
	heap := exportHeap
	if f.options.PartitionBy != "" {
		heap = partitionedHeap
	}
	defer a.limitMemory(heap)()
	from, err := a.openExportOrigin(ctx, f)
	if err != nil {
		return err
	}
	defer func() { err = from.close(err) }()
	to, err := export.Open(ctx, f.to, from.stores)
	if _, invalid := errors.AsType[*node.UsageError](err); invalid {
		return usage("%s", strings.ReplaceAll(err.Error(), "--store", "--to"))
	}
	if err != nil {
		return fmt.Errorf("open --to: %w", err)
	}
	defer func() { err = errors.Join(err, to.Close()) }()
	o := f.options
	o.Deployment, o.LimitedTo, o.Progress = from.Deployment, from.LimitedTo, a.exportProgress()
	o.Warn = func(message string) { fmt.Fprintf(a.err, "strandline: warning: %s\n", printable.Text(message)) }
	result, err := export.Run(ctx, from.source, to, o)
	report := exportReport{Report: result, Undecided: append([]string{}, result.Source.Undecided...), Unpublished: from.Unpublished}
	if err = a.finishExport(to.Name(), report, err); f.published && errors.Is(err, errNotUploaded) {
		fmt.Fprintln(a.err, "strandline: note: a writer may have rows that are not uploaded yet; a later run adds them")
		return nil
	}
	return err
}

var errNotUploaded = errors.New("acknowledged rows may be missing, because they are not uploaded yet")

// stoppedAtFinding reports whether an export needs --skip-expired to continue.
func stoppedAtFinding(err error) bool {
	return errors.Is(err, export.ErrRowsLost) || errors.Is(err, export.ErrStale)
}

// finishExport prints the report of a run, and returns the command's error.
func (a *rowCommands) finishExport(to string, report exportReport, err error) error {
	stopped := stoppedAtFinding(err)
	switch {
	case stopped && a.json:
		err = errors.Join(err, a.printJSON(report))
	case stopped:
		a.printCleaned(report)
	case err == nil, errors.Is(err, export.ErrErased):
		if err := a.printExport(to, report); err != nil {
			return err
		}
	}
	if stopped && slices.ContainsFunc(report.Expired, exportsource.Loss.MayBeRecoverable) {
		a.warnf("rows that are marked as lost may be recoverable, and an export never returns to rows that it has skipped; see strandline status first")
	}
	var incomplete error
	if len(report.Unpublished) > 0 {
		incomplete = fmt.Errorf("%w (shards %v); the files are kept, so check the writers with strandline status and run the same command again, or pass --published",
			errNotUploaded, report.Unpublished)
	}
	if err == nil && incomplete != nil {
		return &exitError{code: exitUnavailable, err: fmt.Errorf("export to %s: %w", to, incomplete)}
	}
	if err == nil {
		return nil
	}
	if incomplete != nil && errors.Is(err, export.ErrErased) {
		a.warnf("%v", incomplete)
	}
	return explainExportError(fmt.Errorf("export to %s: %w", to, err), report.Stale)
}

// openExportSource indexes only the selected streams, if it reads without the catalog.
func (a *rowCommands) openExportSource(ctx context.Context, f *exportFlags) (*tier, error) {
	open := func(prefix string) (*tier, error) {
		f.backend.source.selectPrefix(prefix)
		f.backend.allShards = f.backend.cold()
		return a.openCold(ctx, &f.backend)
	}
	name := f.options.Topic
	if name == "" || !f.backend.source.indexed() {
		return open(f.options.Prefix)
	}
	t, err := open(topic.DefaultPrefix.Streams(name))
	if err != nil {
		return nil, err
	}
	// Only an index shows whether the deployment keeps its topics under another prefix.
	prefix, err := topic.LoadPrefix(ctx, t.Catalog)
	usesDefault := prefix == "" || prefix == topic.DefaultPrefix
	if err == nil && usesDefault {
		return t, nil
	}
	if err := closing(err, t); err != nil {
		return nil, err
	}
	return open(prefix.Streams(name))
}

// exportReport adds what a run left for a later one.
type exportReport struct {
	export.Report
	Undecided   []string        `json:"undecided"`
	Unpublished []segment.Shard `json:"unpublished"` // nil for an index, which knows nothing about writers
}

// flushWriter reports whether a writer has uploaded the rows that it had acknowledged.
func (a *rowCommands) flushWriter(ctx context.Context, t *tier, caller *callerFlags, owner string) bool {
	ctx, cancel := context.WithTimeout(ctx, commandPatience)
	defer cancel()
	via, err := a.routeIn(ctx, t, caller, 0)
	if err == nil {
		_, err = via.Admin(ctx, owner, func(c *client.Client) error { return c.Flush(ctx) })
	}
	if err != nil {
		a.warnIncomplete(fmt.Errorf("the writer at %s did not upload its recent rows: %w", owner, err))
	}
	return err == nil
}

// erasedAdvice names the next step for each kind of file that a run has listed.
func erasedAdvice(findings []export.Stale) string {
	var steps []string
	has := func(certainty exportsource.Certainty) bool {
		return slices.ContainsFunc(findings, func(s export.Stale) bool {
			return s.Certainty == certainty && (s.Cause == exportsource.Erased || s.Cause == exportsource.Purged)
		})
	}
	if has(exportsource.Certain) {
		steps = append(steps, "to delete those rows from the files, run the same command with --remove-erased")
	}
	if has(exportsource.Possible) {
		steps = append(steps, "put the unchecked files back, or delete those rows from them yourself and pass --skip-expired")
	}
	return strings.Join(steps, "; ")
}

func explainExportError(err error, findings []export.Stale) error {
	switch {
	case errors.Is(err, export.ErrErased) && stoppedAtFinding(err):
		return &exitError{code: exitDamage, err: fmt.Errorf("%w, as listed above; %s; to accept the other findings, pass --skip-expired", err, erasedAdvice(findings))}
	case errors.Is(err, export.ErrErased):
		return &exitError{code: exitDamage, err: fmt.Errorf("%w, as listed above; %s", err, erasedAdvice(findings))}
	case errors.Is(err, export.ErrRowsLost):
		return fmt.Errorf("%w, as listed above; to continue without them, pass --skip-expired", err)
	case errors.Is(err, export.ErrStale):
		return fmt.Errorf("%w, as described above; export again with a new folder as --to, or pass --skip-expired to keep them and continue", err)
	case errors.Is(err, export.ErrBusy):
		return &exitError{code: exitUnavailable, err: fmt.Errorf("%w; let it finish, or give each process its own --part", err)}
	case errors.Is(err, export.ErrDamaged):
		return &exitError{code: exitDamage, err: err}
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("%w; free some space, and run the same command to continue", err)
	case errors.Is(err, objstore.ErrUnavailable), errors.Is(err, objstore.ErrAmbiguous):
		return fmt.Errorf("%w; run the same command to continue", err)
	}
	return err
}

func (a *rowCommands) exportProgress() func(done, total uint64) {
	const interval = 5 * time.Second
	var start, printed time.Time
	return func(done, total uint64) {
		if start.IsZero() { // the planning before the first call says nothing about the rate
			start, printed = time.Now(), time.Now()
		}
		if done == 0 || done >= total || time.Since(printed) < interval {
			return
		}
		printed = time.Now()
		share := float64(done) / float64(total)
		left := time.Duration(float64(time.Since(start)) * (1 - share) / share)
		fmt.Fprintf(a.err, "Exported %d%%, about %s left\n", int(100*share), left.Round(time.Second))
	}
}

func (a *rowCommands) printExport(to string, r exportReport) error {
	if open := r.Undecided; len(open) > 0 {
		fmt.Fprintf(a.err, "strandline: note: stopped at an open transaction in %s, such as %q; a later run continues there\n", countOf(len(open), "stream"), open[0])
	}
	if r.Source.Streams == 0 && r.TotalRows == 0 && r.RemovedRows == 0 {
		note := "no stream with uploaded rows was selected; see strandline streams"
		if r.Source.InOtherParts > 0 {
			note = "all selected streams belong to other parts"
		}
		fmt.Fprintln(a.err, "strandline: note: "+note)
	}
	if a.json {
		return a.printJSON(r)
	}
	a.printCleaned(r)
	added := "No new rows for " + to
	if r.Rows > 0 {
		added = fmt.Sprintf("Exported %s in %s (%s) to %s", countOf(r.Rows, "row"), countOf(len(r.Files), "file"), bytesText(r.Bytes), to)
	}
	if r.ErrorRows > 0 {
		added += fmt.Sprintf(". %s did not decode or fit; see the columns error and payload", countOf(r.ErrorRows, "row"))
	}
	_, err := fmt.Fprintf(a.out, "%s. Total so far: %s in %s.\n", added, countOf(r.TotalRows, "row"), countOf(r.TotalFiles, "file"))
	return written(err)
}

func (a *rowCommands) printCleaned(r exportReport) {
	if r.RemovedRows > 0 {
		fmt.Fprintf(a.out, "Deleted %s from %s.\n", countOf(r.RemovedRows, "erased or purged row"), countOf(len(r.CleanedFiles), "file"))
	}
}
