package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/auditor"
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/service/health"
	"github.com/strandline/strandline/internal/service/memlimit"
	"github.com/strandline/strandline/internal/service/node"
)

func (a *app) auditorCommand() *cobra.Command {
	var r auditorRun
	cmd := &cobra.Command{
		Use:   "auditor",
		Short: "Run compaction and garbage collection",
		Long: "Runs until interrupted, or with --once until no work is due. A single run fails while a failed task awaits its retry. " +
			"Any number of auditors can run at the same time. The jobs " +
			"(duties) are:\n\n" +
			"  absorb-check  register published segments that the catalog is missing\n" +
			"  settle        compact published segments into stream objects and packs\n" +
			"  pack-merge    merge small packs\n" +
			"  tail-fill     merge a stream's newest objects\n" +
			"  clean         remove the replaced records of compacted topics\n" +
			"  gc            rewrite objects without their deleted rows\n" +
			"  teardown      remove the catalog references of deleted rows\n" +
			"  reclaim       apply retention rules and release expired rows\n" +
			"  trim-check    delete published segments that are no longer needed\n" +
			"  reap-check    delete compacted objects that have no live rows\n" +
			"  orphan        delete the uploads of jobs that never committed\n" +
			"  sweep         find untracked objects, and delete expired relay objects",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.runAuditor(cmd.Context(), &r) },
	}
	fs := cmd.Flags()
	r.backend.register(fs)
	r.backend.cache.register(fs)
	r.flags.register(fs)
	r.proving.register(fs)
	r.listen.register(fs, "")
	r.flags.config.ConsumerHoldMax = auditor.DefaultConsumerHoldMax
	fs.Var((*sizeFlag)(&r.flags.config.ConsumerHoldMax), "consumer-hold-max", "maximum size of the already compacted segments kept in the bucket per shard for lagging consumers, at least 64MiB")
	fs.DurationVar(&r.flags.config.RetentionEvery, "retention-every", auditor.DefaultRetentionEvery, "interval between retention runs")
	fs.BoolVar(&r.once, "once", false, "exit when no more work is due")
	fs.DurationVar(&r.linger, "linger", 0, "with --once, also wait for work due within this time (default: 3 read graces, at most 5s)")
	fs.BoolVar(&r.flags.config.DryRun, "dry-run", false, "with --once, print what would be deleted or rewritten without changing anything")
	fs.BoolVar(&r.flags.config.Sweep, "sweep", false, "also delete compacted objects that the catalog does not track")
	fs.StringSliceVar(&r.flags.config.Duties, "duty", nil, "run only these jobs, such as gc or pack-merge")
	a.check("auditor", r.validate)
	return cmd
}

// auditorRun is what the command was given.
type auditorRun struct {
	backend backendFlags
	listen  listenFlags
	flags   auditorFlags
	proving proving
	once    bool
	linger  time.Duration
}

// validate reports every fault at once.
func (r *auditorRun) validate() error {
	errs := []error{r.backend.validate(), r.listen.validate(), r.flags.validate()}
	if r.flags.config.DryRun && !r.once {
		errs = append(errs, errors.New("--dry-run requires --once"))
	}
	if r.flags.given("linger") && !r.once {
		errs = append(errs, errors.New("--linger requires --once"))
	}
	if hold := sizeFlag(r.flags.config.ConsumerHoldMax); hold < 64<<20 {
		errs = append(errs, fmt.Errorf("--consumer-hold-max %v: must be 64MiB or more", &hold))
	}
	if every := r.flags.config.RetentionEvery; every < 10*time.Millisecond {
		errs = append(errs, fmt.Errorf("--retention-every %v: must be 10ms or more", every))
	}
	if r.linger < 0 {
		errs = append(errs, fmt.Errorf("--linger %v: must be 0 or more", r.linger))
	}
	if err := errors.Join(errs...); err != nil {
		return usage("%w", err)
	}
	return nil
}

func (a *app) runAuditor(ctx context.Context, r *auditorRun) error {
	if err := r.validate(); err != nil {
		return err
	}
	log, err := a.logger()
	if err != nil {
		return err
	}
	if !r.once {
		surviveHangups()
	}
	return r.listen.within(ctx, log, func() error { return a.auditUntil(ctx, r, log) })
}

// auditUntil is the auditor, from its first look to its last close.
func (a *app) auditUntil(ctx context.Context, r *auditorRun, log *slog.Logger) (err error) {
	if err := free(ctx, port{"--http", r.listen.http}); err != nil {
		return err
	}
	r.proving.on(&r.backend, log, r.flags.config.DryRun)
	r.backend.cache.log, r.backend.patient = log, !r.once
	// An auditor passes over each ref once and gains little from the default cache, which takes
	// 320 MiB when full: the driver allocates twice the size of each page.
	r.backend.sqliteCacheBytes = 32 << 20
	open := node.OpenWhenCreated
	if r.once {
		open = node.Open
	}
	mode := node.ModeWrite
	if r.flags.config.DryRun {
		mode = node.ModeRead
	}
	t, err := r.backend.openWith(ctx, a, mode, open)
	if err != nil {
		return err
	}
	defer func() { err = r.listen.out.closing(err, t) }()
	if err := r.listen.telemetry.start(ctx, "auditor", t, log); err != nil {
		return err
	}
	if !r.flags.config.DryRun {
		if r.once {
			if err := t.AwaitBuckets(ctx); err != nil {
				return err
			}
		}
		if err := r.flags.seed(ctx, t.Catalog, log); err != nil {
			return err
		}
	}
	if err := r.flags.affords(ctx, t.Catalog, log); err != nil {
		return err
	}
	r.flags.once, r.flags.config.AcceptVersioned = r.once, r.proving.accept
	aud, err := r.flags.build(t)
	if err != nil {
		return err
	}
	t.watch.Watch(t.audited(t.watched(), aud))
	if !r.once {
		defer runtime.KeepAlive(memlimit.Current().PaceCollector())
		defer r.listen.beginAuditor(ctx, t, aud.ID)()
		run := auditing(aud)
		if r.listen.http != "" {
			run = (&auditService{app: a, flags: &r.listen, tier: t, aud: aud, log: log}).run
		}
		defer runReporter(ctx, health.StallReporter{Node: t.Node, State: catalog.StateOf(t.Catalog), Logger: log, Auditor: aud}.Run)()
		defer runReporter(ctx, t.workReporter(aud).Run)()
		return firstOf(ignoreCancel(ctx, run(ctx)), a.printSummary(t, aud.Summary()))
	}
	return a.auditOnce(ctx, r, t, aud)
}

// runReporter runs a reporter until stop is called.
func runReporter(ctx context.Context, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = run(ctx) }) // it returns nil
	return func() { cancel(); running.Wait() }
}

// auditOnce works until nothing is due, and waits for what its own work makes due.
func (a *app) auditOnce(ctx context.Context, r *auditorRun, t *tier, aud *auditor.Auditor) (err error) {
	if !r.flags.given("linger") {
		if r.linger, err = defaultLinger(ctx, t); err != nil {
			return err
		}
	}
	if !r.flags.config.DryRun {
		if err := t.RetryFailedCompactions(ctx, r.flags.config.Duties); err != nil {
			return err
		}
	}
	sum, err := aud.Once(ctx, auditor.OnceOptions{Linger: r.linger, ReportBackoff: true})
	if err == nil && !r.flags.config.DryRun {
		err = t.MaintainJournal(ctx)
	}
	if !r.flags.config.DryRun {
		t.workReporter(aud).Once(ctx)
	}
	return firstOf(err, a.printSummary(t, sum))
}

func defaultLinger(ctx context.Context, t *tier) (time.Duration, error) {
	settings, err := t.Catalog.Settings(ctx)
	if err != nil {
		return 0, err
	}
	now, err := t.Catalog.Now(ctx)
	if err != nil {
		return 0, err
	}
	return auditor.Linger(settings.ReadGrace.Deleting(now, catalog.DefaultReadGrace)), nil
}

// ignoreCancel: a signal is the usual end of a service.
func ignoreCancel(ctx context.Context, err error) error {
	select {
	case <-ctx.Done():
		return nil
	default:
		return err
	}
}

func (a *app) printSummary(t *tier, s auditor.Summary) error {
	if a.json {
		return a.printJSON(struct {
			auditor.Summary
			Requests map[string]int64 `json:"requests"`
		}{s, requestsOf(t)})
	}
	rows := [][]string{{"DUTY", "RUNS", "FAILED", "ITEMS", "SECONDS", "MOVED", "OLDEST DUE", "OUTCOMES", "KEPT"}}
	for _, name := range sorted(s.Duties) {
		d := s.Duties[name]
		rows = append(rows, []string{
			name, num(d.Started), num(d.Failed), num(d.Items), fmt.Sprintf("%.2f", d.Seconds), movedText(&d), debtText(&d), counts(d.Outcomes), keptText(d.Kept),
		})
	}
	if err := table(a.out, rows); err != nil {
		return err
	}
	for _, line := range s.DryRun {
		fate := "stays"
		if line.Goes {
			fate = "would be deleted"
		}
		fmt.Fprintf(a.out, "%-8s %s: %s\n", fate, line.Key, line.Reason)
	}
	if s.Held != "" {
		fmt.Fprintf(a.out, "deletes are held: %s\n", s.Held)
	}
	if b := s.Budget; b != nil {
		fmt.Fprintf(a.out, "budget (shared by %s): %s, %s; throttled for %.0f s\n", countOf(b.Auditors, "auditor"),
			perSecond(b.BytesPerSecond, bytesText(int64(b.BytesPerSecond))), perSecond(b.Requests, fmt.Sprintf("%.1f requests", b.Requests)), b.WaitedSeconds)
	}
	return nil
}

func perSecond(share float64, text string) string {
	if share == 0 {
		return "unlimited"
	}
	return text + "/s"
}

// movedText is what went through the process, and what the store moved by itself.
func movedText(d *auditor.DutySummary) string {
	if d.Through+d.ServerSide == 0 {
		return "-"
	}
	return fmt.Sprintf("%s, %s server-side", bytesText(d.Through), bytesText(d.ServerSide))
}

func debtText(d *auditor.DutySummary) string {
	switch {
	case d.OldestDebt.IsZero():
		return "-"
	case d.DebtAge == 0:
		return "not due"
	}
	return time.Duration(d.DebtAge * float64(time.Second)).Round(time.Second).String()
}

func counts(m map[string]int) string {
	parts := make([]string, 0, len(m))
	for k, n := range m {
		parts = append(parts, fmt.Sprintf("%s %d", k, n))
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}
