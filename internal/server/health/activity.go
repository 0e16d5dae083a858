package health

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/reap"
)

// ActivityKept is the length of a list of recent work.
const ActivityKept = 50

// activityKey is one record for all auditors. As events, routine work would push alarms out of the log.
const activityKey = statetable.Auditors + "activity"

// RecentWork is the response of GET /v1/activity. The newest entries are first. There are two lists,
// so that frequent compactions do not displace the deletes.
type RecentWork struct {
	Compactions []Activity `json:"compactions"`
	Deletes     []Activity `json:"deletes"`
}

// ReadRecentWork returns what all auditors have reported.
func ReadRecentWork(ctx context.Context, state catalog.StateStore) (RecentWork, error) {
	var stored RecentWork
	_, err := statetable.Load(ctx, state, activityKey, &stored)
	return RecentWork{append([]Activity{}, stored.Compactions...), append([]Activity{}, stored.Deletes...)}, err
}

// WorkBetween turns changes in an auditor's counters into sentences. Each is a copy of base with a text.
func WorkBetween(before, after *auditor.Summary, base Activity) (work RecentWork) {
	for _, k := range []struct {
		list                      *[]Activity
		duty                      catalog.Duty
		outcome, verb, noun, rest string
	}{
		{&work.Compactions, catalog.DutySettle, "slots resolved", "Compacted", "slot", " into settled objects"},
		{&work.Compactions, catalog.DutyPackMerge, "outputs", "Merged small packs into", "object", ""},
		{&work.Compactions, catalog.DutyTailFill, "outputs", "Merged the ends of streams into", "object", ""},
		{&work.Compactions, catalog.DutyGC, "outputs", "Wrote", "object", " to separate live rows from deleted ones"},
		{&work.Deletes, catalog.DutyTrimCheck, "slots deleted", "Deleted", "slot", " after the read grace"},
		{&work.Deletes, catalog.DutyReapCheck, string(reap.Reaped), "Deleted", "object", " with no live rows"},
		{&work.Deletes, catalog.DutyGC, "streams purged", "Finished purging", "stream", ""},
	} {
		if n := after.Duties[string(k.duty)].Outcomes[k.outcome] - before.Duties[string(k.duty)].Outcomes[k.outcome]; n > 0 {
			base.Text = k.verb + " " + printable.Count(n, k.noun) + k.rest + "."
			*k.list = slices.Insert(*k.list, 0, base)
		}
	}
	return work
}

// storeWork adds work to the shared record, at the catalog's time.
func storeWork(ctx context.Context, cat catalog.Catalog, work RecentWork) error {
	if len(work.Compactions)+len(work.Deletes) == 0 {
		return nil
	}
	now, err := cat.Now(ctx)
	if err != nil {
		return err
	}
	return statetable.Update(ctx, cat, activityKey, func(stored *RecentWork, _ bool) (bool, error) {
		stored.Compactions = prependWork(work.Compactions, stored.Compactions, now)
		stored.Deletes = prependWork(work.Deletes, stored.Deletes, now)
		return true, nil
	})
}

func prependWork(newer, older []Activity, now time.Time) []Activity {
	all := slices.Concat(newer, older)
	for i := range newer {
		all[i].Time = now.UTC()
	}
	return all[:min(len(all), ActivityKept)]
}
