package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/internal/server/settings"
	"github.com/strandline/strandline/probe"
	"github.com/strandline/strandline/settle"
)

// auditorFlags are the knobs of the duties.
type auditorFlags struct {
	withWriter bool // as in up

	once        bool
	readGrace   time.Duration
	orphanGrace time.Duration
	settleAge   time.Duration
	expressAge  time.Duration
	settleBytes sizeFlag
	budgetBytes sizeFlag
	budgetReqs  int64
	gcLeast     sizeFlag
	gcMaxAge    time.Duration
	tailTarget  sizeFlag
	objectMin   sizeFlag
	packFan     int
	settleLease time.Duration
	config      auditor.Config
	room        *node.RewriteRoom // nil: no disk is looked at
	given       func(name string) bool
}

func (f *auditorFlags) register(fs *pflag.FlagSet) {
	f.settleBytes, f.gcLeast, f.tailTarget, f.objectMin = settle.DefaultSettleBytes, probe.DefaultGCLeast, settle.DefaultTailTarget, settle.DefaultStreamObjectMin
	fs.DurationVar(&f.readGrace, "auditor-read-grace", catalog.DefaultReadGrace, "minimum delay before deleting an unreferenced object; once set in the catalog, only strandline grace changes it, and a longer value is refused")
	fs.DurationVar(&f.orphanGrace, "auditor-orphan-grace", catalog.DefaultOrphanGrace, "minimum delay before deleting an uncommitted upload; once set in the catalog, only strandline grace changes it, and a longer value is refused")
	fs.DurationVar(&f.settleAge, "settle-age", settle.DefaultSettleAge, "compact a shard when its oldest published segment reaches this age")
	fs.DurationVar(&f.expressAge, "express-max-age", settle.DefaultExpressMaxAge, "compact segments of class express into standard storage at this age, if it is less than --settle-age")
	fs.Var(&f.settleBytes, "settle-bytes", "compact a shard when its published segments reach this total size")
	fs.Var(&f.budgetBytes, "budget-bytes", "compaction bandwidth limit in bytes per second, shared by all auditors; 0 is unlimited")
	fs.Int64Var(&f.budgetReqs, "budget-requests", 0, "compaction request limit per second, shared by all auditors; 0 is unlimited")
	fs.Var(&f.objectMin, "stream-object-min", "minimum size at which compaction gives a stream its own object; smaller streams share a pack (if not set, it rises to between 4MiB and 16MiB in large batches)")
	fs.IntVar(&f.packFan, "pack-merge-fan", settle.DefaultPackFan, "number of packs merged at a time")
	fs.Var(&f.tailTarget, "tail-fill-target", "target size when merging a stream's newest objects")
	fs.Var(&f.gcLeast, "gc-least", "rewrite an object before --gc-max-age once this many bytes, and at least half of it, are deleted")
	fs.DurationVar(&f.gcMaxAge, "gc-max-age", auditor.DefaultGCMaxAge, "rewrite an object once it has held deleted rows for this long, however few; 0 rewrites at once")
	fs.DurationVar(&f.config.Lease, "auditor-lease", auditor.DefaultLease, "time before a failed auditor's tasks and budget share are reassigned")
	fs.DurationVar(&f.settleLease, "settle-lease", settle.DefaultLease, "time before a failed compaction job is reassigned")
	f.given = fs.Changed
}

// leastBudget keeps a batch above a megabyte with usual margins; what a job needs at least
// is asked of settings.Margins.
const leastBudget = 1 << 20

// maxLease bounds how long a lost auditor's work is left alone.
const maxLease = time.Hour

// validate joins every fault.
func (f *auditorFlags) validate() error {
	var errs []error
	refuse := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	refuse(f.settleAge < 0, "--settle-age %v: must be 0 or more", f.settleAge)
	refuse(f.gcMaxAge < 0, "--gc-max-age %v: must be 0 or more", f.gcMaxAge)
	refuse(f.expressAge < 0, "--express-max-age %v: must be 0 or more", f.expressAge)
	refuse(f.budgetReqs < 0, "--budget-requests %d: must be 1 or more, or 0 for no limit", f.budgetReqs)
	for _, l := range []struct {
		name string
		d    time.Duration
	}{{"auditor-lease", f.config.Lease}, {"settle-lease", f.settleLease}} {
		refuse(l.d < time.Second || l.d > maxLease, "--%s %v: must be 1s to 1h", l.name, l.d)
	}
	for _, n := range []struct {
		name string
		n    int64
	}{
		{"gc-least", int64(f.gcLeast)},
		{"tail-fill-target", int64(f.tailTarget)},
		{"stream-object-min", int64(f.objectMin)},
		{"pack-merge-fan", int64(f.packFan)},
	} {
		refuse(n.n <= 0, "--%s %d: must be 1 or more", n.name, n.n) // the packages' word for their defaults
	}
	refuse(f.budgetBytes != 0 && f.budgetBytes < leastBudget, "--budget-bytes %v: must be 1MiB or more, or 0 for no limit", &f.budgetBytes)
	errs = append(errs, settings.Margins{ReadGrace: f.readGrace, OrphanGrace: f.orphanGrace}.Validate())
	f.config.GCMaxAge = max(f.gcMaxAge, time.Nanosecond) // zero would select the default
	f.config.GCLeast = int64(f.gcLeast)
	return errors.Join(append(errs, f.settling().Validate(), f.config.Validate())...)
}

// affords says so if jobs cannot live on the budget within the orphan grace that is in force,
// which a flag only seeds. It is no refusal: slots that are sealed young are smaller.
func (f *auditorFlags) affords(ctx context.Context, cat catalog.Deployment, log *slog.Logger) error {
	s, err := cat.Settings(ctx)
	if err != nil {
		return err
	}
	now, err := cat.Now(ctx)
	if err != nil {
		return err
	}
	m := settings.Margins{
		ReadGrace:   s.ReadGrace.Deleting(now, catalog.DefaultReadGrace),
		OrphanGrace: s.OrphanGrace.Reading(now, catalog.DefaultOrphanGrace), // as jobs take it
	}
	if err := m.CheckBudget(int64(f.budgetBytes)); err != nil {
		log.Warn("compaction of full segments will time out", "error", err)
	}
	return nil
}

func (f *auditorFlags) settling() settle.Config {
	c := settle.Config{
		SettleAge: f.settleAge, SettleBytes: int64(f.settleBytes), StreamObjectMin: int64(f.objectMin),
		TailTarget: int64(f.tailTarget), PackFan: f.packFan, Lease: f.settleLease,
	}
	if !f.given("stream-object-min") {
		c.StreamObjectMin = 0 // grows with the batch
	}
	if c.ExpressMaxAge = f.expressAge; c.ExpressMaxAge == 0 {
		c.ExpressMaxAge = -1
	}
	if c.SettleAge == 0 {
		c.SettleAge = -1 // the package's word for "at once"
	}
	return c
}

// seed sets the margins that nobody has set yet, if they were given. Flags only
// seed: what is in force is the catalog's.
func (f *auditorFlags) seed(ctx context.Context, cat catalog.Catalog, log *slog.Logger) error {
	return journal.Batch(ctx, func(ctx context.Context) error { return f.seedEach(ctx, cat, log) })
}

func (f *auditorFlags) seedEach(ctx context.Context, cat catalog.Catalog, log *slog.Logger) error {
	for _, m := range []struct {
		flag   string
		want   time.Duration
		margin catalog.SafetyMargin
		set    func(context.Context, time.Duration) (catalog.Margin, error)
	}{
		{"auditor-read-grace", f.readGrace, catalog.ReadGraceMargin(), cat.SeedReadGrace},
		{"auditor-orphan-grace", f.orphanGrace, catalog.OrphanGraceMargin(), cat.SeedOrphanGrace},
	} {
		if !f.given(m.flag) {
			continue
		}
		before, err := cat.Settings(ctx)
		if err != nil {
			return fmt.Errorf("--%s: %w", m.flag, err)
		}
		have, err := m.set(ctx, m.want)
		if err == nil && !m.margin.Of(&before).Seeded && have.Value == m.want {
			err = cat.Audit(ctx, "grace", strings.TrimPrefix(m.flag, "auditor-"), fmt.Sprintf("set to %v by --%s", m.want, m.flag))
		}
		if err != nil {
			return fmt.Errorf("--%s: %w", m.flag, err)
		}
		if have.Value < m.want {
			return usage("--%s %v: the catalog has %v, so objects would be deleted sooner; change it with strandline grace, or remove the flag", m.flag, m.want, have.Value)
		}
		if have.Value > m.want {
			log.Warn("flag ignored because the grace is already set in the catalog; change it with strandline grace", "flag", m.flag, "given", m.want, "stands", have.Value)
		}
	}
	return nil
}

// build wires the duties.
func (f *auditorFlags) build(t *tier) (*auditor.Auditor, error) {
	cfg := node.AuditorConfig{
		Duties: f.config, Settle: f.settling(), Once: f.once, Room: f.room, Trace: t.watch.Jobs(),
		Limits: auditor.Limits{Bytes: int64(f.budgetBytes), Requests: f.budgetReqs},
	}
	if f.withWriter && unix.Access(os.TempDir(), unix.W_OK) == nil { // what does not fit memory goes there
		cfg.Settle = memlimit.Current().SettlerWithWriter(cfg.Settle)
	}
	if t.watch != nil {
		cfg.Around = t.watch.Duty
	}
	return t.NewAuditor(cfg)
}
