package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/bucket/doctor"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/fsstore"
	"github.com/strandline/strandline/segment"
)

// ErrUnfit: a store was proven to lack what Strandline relies on.
var ErrUnfit = errors.New("the bucket failed required checks")

const (
	// checkLimit bounds the first check of a bucket. It allows about a second per request.
	checkLimit = 16 * time.Second
	// checkDoublings is how many later attempts double that limit.
	checkDoublings = 2
)

// CheckFunc tests buckets before anything is written to them.
type CheckFunc func(ctx context.Context, classes objstore.Classes, use BucketUse) error

// BucketUse describes the start that a CheckFunc is called for.
type BucketUse struct {
	// First means that the buckets hold no deployment yet. Conditional writes are then also raced,
	// and a lifecycle rule that would take live objects is refused, as is a store with a known defect.
	First bool
	// Tolerate, if set, receives a versioned bucket, which is then not refused.
	Tolerate OnVersioned
	// Writable, if set, is doctor.Options.Writable.
	Writable func()
}

// OnVersioned reports a bucket that keeps deleted data as old versions.
type OnVersioned func(ctx context.Context, store, detail string)

// BucketCheck returns a Config.Check that tests all buckets concurrently. It returns ErrUnfit for a
// bucket that fails, and another error if conditional writes could not be verified. Other findings
// are logged. opts.ReadOnly only reads the buckets' settings.
func BucketCheck(opts doctor.Options, log *slog.Logger) CheckFunc {
	opts.Prefix, opts.Kept = segment.DoctorPrefix, segment.CanMatchLiveKey
	var attempts sync.Map // by bucket name
	return func(ctx context.Context, classes objstore.Classes, use BucketUse) error {
		var wg sync.WaitGroup
		var mu sync.Mutex
		var errs []error // of all buckets: each is to be told
		for _, class := range slices.Sorted(maps.Keys(classes)) {
			for _, store := range classes[class] {
				wg.Go(func() {
					count, _ := attempts.LoadOrStore(store.Name(), new(atomic.Int64))
					opts := opts
					opts.Limit = checkLimit << min(count.(*atomic.Int64).Add(1)-1, checkDoublings)
					opts.Unused, opts.Race = use.First, use.First && !isDirectory(store)
					opts.Writable = use.Writable
					err := prove(ctx, class, store, opts, use.Tolerate, log)
					mu.Lock()
					defer mu.Unlock()
					errs = append(errs, err)
				})
			}
		}
		wg.Wait()
		return errors.Join(errs...)
	}
}

// CheckNew tests the target of a restore or a move.
func (check CheckFunc) CheckNew(ctx context.Context, classes objstore.Classes) error {
	return check.untilConclusive(ctx, classes, BucketUse{First: true})
}

// untilConclusive is for a command that cannot continue with an unverified bucket. It repeats an
// inconclusive check as often as a server's writes wait for it.
func (check CheckFunc) untilConclusive(ctx context.Context, classes objstore.Classes, use BucketUse) error {
	for repeats := 0; ; repeats++ {
		err := check(ctx, classes, use)
		final := errors.Is(err, ErrUnfit) || errors.Is(err, objstore.ErrDenied)
		if final || !errors.Is(err, errUnverified) || repeats == awaitedChecks {
			return err
		}
		if err := wakeup.Wait(ctx, recheckFirst); err != nil {
			return err
		}
	}
}

func prove(ctx context.Context, class string, store *objstore.Store, opts doctor.Options, tolerate OnVersioned, log *slog.Logger) error {
	if opts.AcceptVersioned {
		tolerate = nil
	}
	opts.AcceptVersioned = opts.AcceptVersioned || tolerate != nil
	report, err := doctor.Quick(ctx, store.Driver(), opts)
	if err != nil {
		return fmt.Errorf("check %s: %w", store.Name(), err)
	}
	if refused := report.Refused(); len(refused) > 0 {
		return unfit(class, store.Name(), refused)
	}
	if err := requireConditionalWrites(store, report); err != nil {
		return err
	}
	if r, _ := report.Find(doctor.LifecycleExpiryCheck); opts.Unused && r.Outcome == doctor.Failed {
		return fmt.Errorf("cannot read the lifecycle rules of %s: %w; run strandline doctor (%w: %s)", store.Name(), objstore.ErrUnavailable, errUnverified, r.Detail)
	}
	findings := report.Unproven()
	for _, r := range findings {
		if what, accepted := strings.CutSuffix(r.Detail, "; accepted by --accept-versioned"); accepted && tolerate != nil {
			tolerate(ctx, store.Name(), what+": deleted data stays in the bucket as old versions; turn that setting off and remove the noncurrent versions, or pass --accept-versioned")
			continue
		}
		message := "a bucket check did not complete at startup; run strandline doctor"
		if r.Outcome == doctor.Missing {
			message = "a bucket check found a problem; run strandline doctor"
		}
		log.Warn(message, "store", store.Name(), "check", r.Check, "outcome", r.Outcome, "detail", r.Detail, "breaks", r.Breaks)
	}
	store.Narrow(report.Capabilities)
	if len(findings) == 0 {
		log.Info("bucket checks passed", "store", store.Name(), "requests", report.Total(), "took", report.Took)
	}
	return nil
}

// errUnverified means that a check of conditional writes timed out, failed or was denied, or that
// the request for a new bucket's lifecycle rules failed.
var errUnverified = errors.New("the bucket is not verified")

func isDirectory(store *objstore.Store) bool {
	_, is := store.Driver().(*fsstore.Driver)
	return is
}

// conditionChecks names the checks of conditional writes. The races are absent from most reports.
func conditionChecks() []string {
	return []string{"create-once", "replace", "complete-once", "create-once-race", "replace-race"}
}

func requireConditionalWrites(store *objstore.Store, report doctor.Report) error {
	if isDirectory(store) {
		// Strandline implements the conditions itself, and on a full disk only deletes can help.
		return nil
	}
	for _, name := range conditionChecks() {
		r, _ := report.Find(name)
		if r.Holds() {
			continue
		}
		kind, next := objstore.ErrUnavailable, "run strandline doctor"
		if r.Outcome == doctor.Denied {
			kind, next = objstore.ErrDenied, "allow reads and writes under "+segment.DoctorPrefix+"; on S3, set sse= in the URL if the bucket's policy requires encryption headers"
		}
		return fmt.Errorf("cannot write to %s: %w; %s (%w: %s: %s)", store.Name(), kind, next, errUnverified, name, r.Detail)
	}
	return nil
}

// unfit says what is missing, what that breaks, and what to do next.
func unfit(class, name string, refused []doctor.Result) error {
	errs := make([]error, 0, len(refused)+1)
	for _, r := range refused {
		errs = append(errs, fmt.Errorf("%s: %s: %s; impact: %s", name, r.Check, r.Detail, r.Breaks))
	}
	if slices.ContainsFunc(refused, func(r doctor.Result) bool { return slices.Contains(conditionChecks(), r.Check) }) {
		errs = append(errs, errors.New("this store is unsuitable, and retrying will not help; docs/reference/object-stores.md lists the stores and versions that work"))
	}
	errs = append(errs, fmt.Errorf("for details, run: strandline doctor --store '%s=%s'", class, name))
	return fmt.Errorf("%w:\n%w", ErrUnfit, errors.Join(errs...))
}
