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
	// ID and Summary are the auditor's.
	ID      string
	Summary func() auditor.Summary

	reported     auditor.Summary
	measuredWork int
	measureAfter time.Time
	// listAt is when to list the records if no more work follows. It is zero if they are up to date.
	listAt time.Time
}

// Run reports until ctx ends, and returns nil.
func (r *WorkReporter) Run(ctx context.Context) error {
	started := time.Now()
	wakeup.Poll{Every: workReportEvery, FixedRate: true}.Repeat(ctx, func() {
		// The records of a new deployment grow quickly for their size, so they are listed more often at first.
		r.report(ctx, min(recordsMaxAge, time.Since(started)/2))
	})
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	r.reportWork(last, r.Summary())
	return nil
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
