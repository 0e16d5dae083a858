package main

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/auditor"
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/service/health"
	"github.com/strandline/strandline/reap"
)

const (
	activityEvery = 10 * time.Second
	activityKept  = 50
)

// activityLog turns changes in an auditor's counters into sentences. It is kept in memory,
// because routine work would push alarms out of the audit table.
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
	for _, k := range []struct {
		duty                      catalog.Duty
		outcome, verb, noun, rest string
	}{
		{catalog.DutySettle, "slots resolved", "Compacted", "slot", " into settled objects"},
		{catalog.DutyPackMerge, "outputs", "Merged small packs into", "object", ""},
		{catalog.DutyTailFill, "outputs", "Merged the ends of streams into", "object", ""},
		{catalog.DutyGC, "outputs", "Wrote", "object", " to separate live rows from deleted ones"},
		{catalog.DutyTrimCheck, "slots deleted", "Deleted", "slot", " after the read grace"},
		{catalog.DutyReapCheck, string(reap.Reaped), "Deleted", "object", " with no live rows"},
		{catalog.DutyGC, "streams purged", "Finished purging", "stream", ""},
	} {
		if n := now.Duties[string(k.duty)].Outcomes[k.outcome] - l.seen.Duties[string(k.duty)].Outcomes[k.outcome]; n > 0 {
			l.recent = slices.Insert(l.recent, 0, health.Activity{Time: time.Now().UTC(), Text: k.verb + " " + countOf(n, k.noun) + k.rest + "."})
		}
	}
	l.seen, l.recent = now, l.recent[:min(len(l.recent), activityKept)]
	return &now, slices.Clone(l.recent)
}
