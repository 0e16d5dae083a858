package cli

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/server/health"
)

const activityEvery = 10 * time.Second

// activityLog keeps an auditor's recent work in memory, for the status of its own process.
type activityLog struct {
	auditor *auditor.Auditor

	mu     sync.Mutex
	seen   auditor.Summary
	recent []health.Activity // newest first
}

func (l *activityLog) run(ctx context.Context) error {
	wakeup.Poll{Every: activityEvery, FixedRate: true}.Repeat(ctx, func() { l.sample() })
	return nil
}

func (l *activityLog) sample() (*auditor.Summary, []health.Activity) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.auditor.Summary()
	work := health.WorkBetween(&l.seen, &now, health.Activity{Time: time.Now().UTC()})
	l.recent = slices.Concat(work.Deletes, work.Compactions, l.recent)
	l.seen, l.recent = now, l.recent[:min(len(l.recent), health.ActivityKept)]
	return &now, slices.Clone(l.recent)
}

func (t *tier) workReporter(aud *auditor.Auditor) *health.WorkReporter {
	return &health.WorkReporter{Catalog: t.Catalog, Classes: t.Classes, Logger: aud.Logger, ID: aud.ID, Summary: aud.Summary, GCMaxAge: aud.GCMaxAge()}
}
