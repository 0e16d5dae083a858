package cli

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/selftest/catalogbench"
)

// catalogBench is bench catalog's flags.
type catalogBench struct {
	url  string
	only string
	o    catalogbench.Options
}

func (a *benchCommands) benchCatalogCommand() *cobra.Command {
	s := catalogBench{}
	cmd := &cobra.Command{
		Use:   "catalog [--catalog URL]",
		Short: "Benchmark catalog operations at several catalog sizes",
		Long: "Measures registering segments of 1,000 and 10,000 refs against a plain bulk insert, then compaction commits, read " +
			"planning, liveness checks, task polling, compare-and-set with 16 clients, and bytes per ref.\n\n" +
			"SQLite uses a temporary file under --dir. With --catalog, PostgreSQL uses a temporary strandline_bench_* schema that is " +
			"dropped on exit, including Ctrl-C. This loads the server: 10 million refs take about ten minutes and 3 GB.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.benchCatalog(cmd.Context(), s) },
	}
	f := cmd.Flags()
	f.StringVar(&s.url, "catalog", "", "also benchmark this PostgreSQL database: postgres://user@host/database (password from PGPASSWORD or ~/.pgpass)")
	f.StringVar(&s.only, "only", "", "benchmark only sqlite or postgres (default: both if --catalog is set)")
	f.BoolVar(&s.o.Quick, "quick", false, "run a smoke test in seconds; results are not representative")
	f.IntSliceVar(&s.o.Refs, "refs", nil, "catalog sizes in refs, as ascending multiples of 10000 (default 10000,1000000 and, on PostgreSQL, 10000000)")
	f.IntVar(&s.o.Rounds, "rounds", 0, "measurements per result (default 3, or 1 with --quick)")
	f.StringVar(&s.o.Dir, "dir", "", "directory for the temporary SQLite file (default: the system temporary directory)")
	return cmd
}

func (a *benchCommands) benchCatalog(ctx context.Context, s catalogBench) error {
	o, err := s.options()
	if err != nil {
		return err
	}
	bar := a.progressOf(-1, "")
	o.Progress = func(done, total int, now string) { showMeasurement(bar, done, total, now) }
	report, err := catalogbench.Run(ctx, o)
	_ = bar.Finish() // as in showMeasurement
	if err != nil {
		return err
	}
	if o.Postgres == "" {
		report.Notes = append(report.Notes, "PostgreSQL was not measured: use --catalog postgres://user@host/database, or run `go run ./internal/harness/catalogfigures` "+
			"in a checkout, which starts a server of its own.")
	}
	if a.json {
		return a.printJSON(report)
	}
	return a.printCatalogBench(report)
}

func (s catalogBench) options() (catalogbench.Options, error) {
	o := s.o
	if s.url != "" {
		u, err := url.Parse(s.url)
		if err != nil || u.Scheme != "postgres" && u.Scheme != "postgresql" {
			return o, usage("--catalog: use postgres://user@host/database (SQLite is measured in a throw-away file under --dir)")
		}
		o.Postgres = s.url
	}
	switch s.only {
	case "":
	case "sqlite":
		o.Postgres = ""
	case "postgres":
		o.NoSQLite = true
	default:
		return o, usage("--only %q: use sqlite or postgres", s.only)
	}
	if err := o.Validate(); err != nil {
		return o, usage("%w", err)
	}
	return o, nil
}

func (a *benchCommands) printCatalogBench(r catalogbench.Report) error {
	tables := [][][]string{}
	for i := range r.Databases {
		tables = append(tables, catalogRows(&r.Databases[i]), standingRows(&r.Databases[i]))
	}
	for _, rows := range append(tables, expectedRows(r.Expected)) {
		if len(rows) == 0 {
			continue
		}
		if err := table(a.out, rows); err != nil {
			return err
		}
		if _, err := fmt.Fprintln(a.out); err != nil {
			return err
		}
	}
	notes := append([]string{
		fmt.Sprintf("%d cores, medians of %d rounds. Operation names include their row count; RenewChain uses 16 concurrent clients.\n"+
			"growth: time relative to the smallest catalog. of bare: throughput relative to a plain insert of the same rows.", r.Cores, r.Rounds),
	}, r.Notes...)
	_, err := fmt.Fprintln(a.out, strings.Join(notes, "\n"))
	return err
}

// catalogRows has a row for each verb and size.
func catalogRows(d *catalogbench.Database) [][]string {
	if len(d.Sizes) == 0 {
		return nil
	}
	rows := [][]string{{d.Name, "refs", "ms", "per second", "growth", "bare per second", "of bare", "samples"}}
	for i := range d.Sizes[0].Verbs {
		for j := range d.Sizes {
			v := &d.Sizes[j].Verbs[i]
			name := v.Name
			if j > 0 {
				name = ""
			}
			unit := " rows"
			if v.Rows == 0 {
				unit = " calls"
			}
			bare := ""
			if v.BarePerSec > 0 {
				bare = countText(int64(v.BarePerSec))
			}
			rows = append(rows, []string{
				name, countText(int64(d.Sizes[j].Refs)), fmt.Sprintf("%.2f", 1000*v.Seconds), countText(int64(v.PerSec)) + unit,
				figure(v.Ratio, 2), bare, figure(v.BareRatio, 2), num(v.Samples),
			})
		}
	}
	return rows
}

// standingRows is what the refs took.
func standingRows(d *catalogbench.Database) [][]string {
	if len(d.Sizes) == 0 {
		return nil
	}
	rows := [][]string{{d.Name, "filled in s", "refs/s", "bytes per ref with indexes", "bytes overall"}}
	for _, s := range d.Sizes {
		rows = append(rows, []string{
			countText(int64(s.Refs)) + " refs", figure(s.FillSeconds, 1), countText(int64(s.FillPerSec)), figure(s.BytesPerRef, 0), figure(s.TotalPerRef, 0),
		})
	}
	return rows
}
