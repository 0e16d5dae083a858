package health

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/objstore"
)

const (
	workReportEvery = 5 * time.Second
	workReportTime  = 30 * time.Second
	// recordsMaxAge is how often busy auditors, all together, list the records of the buckets.
	recordsMaxAge = time.Hour
	// measureRetry is the pause after a failed measurement, whose requests must be made again.
	measureRetry = 5 * time.Minute
)

// WorkReporter stores an auditor's recent work in the catalog, with the sizes that ReadBucketUsage
// needs. It makes no request while the auditor is idle. It is not safe for concurrent use.
type WorkReporter struct {
	Catalog catalog.Catalog
	Classes objstore.Classes
	Logger  *slog.Logger
	// ID, Summary and GCMaxAge are the auditor's. A zero GCMaxAge is not stored.
	ID       string
	Summary  func() auditor.Summary
	GCMaxAge time.Duration

	reported     auditor.Summary
	measuredWork int
	measureAfter time.Time
	// listAt is when to list the records if no more work follows. It is zero if they are up to date.
	listAt time.Time
	// maxAgeWork is the amount of work at which GCMaxAge was last stored, or nil.
	maxAgeWork *int
}

// Run reports until ctx ends, and returns nil.
func (r *WorkReporter) Run(ctx context.Context) error {
	started := time.Now()
	r.reportMaxAge(ctx)
	wakeup.Poll{Every: workReportEvery, FixedRate: true}.Repeat(ctx, func() {
		r.reportMaxAge(ctx)
		// The records of a new deployment grow quickly for their size, so they are listed more often at first.
		r.report(ctx, min(recordsMaxAge, time.Since(started)/2))
	})
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	r.reportWork(last, r.Summary())
	return nil
}

// reportMaxAge stores the value again after new work, because it may be that of an auditor that has
// stopped. A single run does not store its value, which applies to no later delete.
func (r *WorkReporter) reportMaxAge(ctx context.Context) {
	sum := r.Summary()
	work := workOnObjects(&sum)
	stored := r.maxAgeWork != nil && *r.maxAgeWork == work
	if stored || r.GCMaxAge == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, workReportTime)
	defer cancel()
	if err := storeMaxAge(ctx, r.Catalog, r.GCMaxAge); err != nil {
		r.Logger.Debug("cannot store the auditor's --gc-max-age", "error", err)
		return
	}
	r.maxAgeWork = &work
}

// Once reports after a single run of the auditor.
func (r *WorkReporter) Once(ctx context.Context) { r.report(ctx, 0) }

// report only logs its failures, and not as warnings, since the auditor's jobs report the same outages.
func (r *WorkReporter) report(ctx context.Context, maxAge time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, workReportTime)
	defer cancel()
	sum := r.Summary()
	r.reportWork(ctx, sum)
	work := workOnObjects(&sum)
	listingDue := !r.listAt.IsZero() && time.Now().After(r.listAt)
	outdated := work != r.measuredWork || listingDue
	if !outdated || time.Now().Before(r.measureAfter) {
		return
	}
	if listingDue {
		maxAge = 0
	}
	if err := r.measureSizes(ctx, maxAge); err != nil {
		r.Logger.Debug("cannot measure the sizes for strandline du", "error", err)
		r.measureAfter = time.Now().Add(measureRetry)
		return
	}
	r.measuredWork = work
}

// reportWork leaves the work for the next report if it was certainly not stored.
func (r *WorkReporter) reportWork(ctx context.Context, sum auditor.Summary) {
	err := storeWork(ctx, r.Catalog, WorkBetween(&r.reported, &sum, Activity{Auditor: r.ID}))
	if err != nil && !errors.Is(err, catalog.ErrAmbiguous) {
		r.Logger.Debug("cannot store the auditor's recent work", "error", err)
		return
	}
	r.reported = sum
}

// workOnObjects is a count that rises when the auditor changes objects or their refs.
func workOnObjects(sum *auditor.Summary) (n int) {
	for name := range sum.Duties {
		onlyChecks := name == string(catalog.DutyAbsorbCheck) || name == string(catalog.DutySweep)
		if onlyChecks {
			continue
		}
		for _, count := range sum.Duties[name].Outcomes {
			n += count
		}
	}
	return n
}
