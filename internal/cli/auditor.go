package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/health"
)

func (a *serverCommands) auditorCommand() *cobra.Command {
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
			"  clean         remove erased rows, and replaced or aborted Kafka records\n" +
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
	fs.BoolVar(&r.dryRun, "dry-run", false, "with --once, print what would be expired, compacted and deleted without changing anything")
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
	dryRun  bool
	linger  time.Duration
}

// validate reports every fault at once.
func (r *auditorRun) validate() error {
	errs := []error{r.backend.validate(), r.listen.validate(), r.flags.validate()}
	if r.dryRun && !r.once {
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

func (a *serverCommands) runAuditor(ctx context.Context, r *auditorRun) error {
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
func (a *serverCommands) auditUntil(ctx context.Context, r *auditorRun, log *slog.Logger) (err error) {
	if !r.once { // a single run does not listen
		if err := free(ctx, port{"--http", r.listen.http}); err != nil {
			return err
		}
	}
	r.proving.on(&r.backend, log, r.dryRun)
	r.backend.cache.log, r.backend.patient = log, !r.once
	// An auditor passes over each ref once and gains little from the default cache, which takes
	// 320 MiB when full: the driver allocates twice the size of each page.
	r.backend.sqliteCacheBytes = 32 << 20
	open := node.OpenWhenCreated
	if r.once {
		open, r.backend.overlapCheck = node.Open, true
	}
	mode := node.ModeWrite
	if r.dryRun {
		mode = node.ModeRead
	}
	t, err := r.backend.openWith(ctx, a.app, mode, open)
	if err != nil {
		return err
	}
	defer func() { err = r.listen.closing(err, t) }()
	if err := r.listen.telemetry.start(ctx, "auditor", t, log); err != nil {
		return err
	}
	r.flags.once, r.flags.config.AcceptVersioned = r.once, r.proving.accept
	if r.dryRun {
		return a.planAudit(ctx, r, t, log)
	}
	aud, err := r.prepare(ctx, t, log)
	if err != nil {
		return firstOf(t.FinishChecks(ctx), err)
	}
	t.watch.Watch(t.audited(t.watched(), aud))
	if r.once {
		defer a.limitMemory(bulkHeap)() // after the auditor has sized its buffers
		sum, err := r.auditOnce(ctx, t, aud)
		err = firstOf(t.FinishChecks(ctx), err)
		t.workReporter(aud).Once(ctx)
		return firstOf(err, a.printSummary(t, sum))
	}
	defer runtime.KeepAlive(a.paceCollector())
	defer r.listen.beginAuditor(ctx, t, aud.ID)()
	t.measureRequests(health.AuditorRequests, func() string { return aud.ID }, aud)
	defer runReporter(ctx, t.reportRequests)()
	run := auditing(aud)
	if r.listen.http != "" {
		run = (&auditService{serverCommands: a, flags: &r.listen, tier: t, aud: aud, log: log}).run
	}
	defer runReporter(ctx, health.StallReporter{Node: t.Node, State: t.Catalog, Logger: log, Auditor: aud}.Run)()
	defer runReporter(ctx, t.workReporter(aud).Run)()
	defer runReporter(ctx, t.RespondToRebuilds)()
	return firstOf(ignoreCancel(ctx, run(ctx)), a.printSummary(t, aud.Summary()))
}

// prepare stores the graces that the flags set, and returns the auditor.
func (r *auditorRun) prepare(ctx context.Context, t *tier, log *slog.Logger) (*auditor.Auditor, error) {
	if r.once {
		if err := t.AwaitBuckets(ctx); err != nil {
			return nil, err
		}
	}
	if err := r.flags.seed(ctx, t.Catalog, log); err != nil {
		return nil, err
	}
	if err := r.flags.affords(ctx, t.Catalog, log); err != nil {
		return nil, err
	}
	return r.flags.build(t)
}

// runReporter runs a reporter until stop is called.
func runReporter(ctx context.Context, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = run(ctx) }) // it returns nil
	return func() { cancel(); running.Wait() }
}

// auditOnce works until nothing is due, and waits for what its own work makes due.
func (r *auditorRun) auditOnce(ctx context.Context, t *tier, aud *auditor.Auditor) (_ auditor.Summary, err error) {
	if !r.flags.given("linger") {
		if r.linger, err = defaultLinger(ctx, t); err != nil {
			return aud.Summary(), err
		}
	}
	if err := t.RetryFailedCompactions(ctx, r.flags.config.Duties); err != nil {
		return aud.Summary(), err
	}
	sum, err := aud.Once(ctx, auditor.OnceOptions{Linger: r.linger, ReportBackoff: true, InOrder: true})
	if err != nil {
		return sum, err
	}
	return sum, t.RepairJournal(ctx)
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
