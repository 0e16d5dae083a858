package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/auditor/cleaner"
	"github.com/strandline/strandline/orphan"
	"github.com/strandline/strandline/reap"
)

// outcomeTexts rewords the auditor's outcomes, whose names are part of the JSON output.
var outcomeTexts = map[string]struct{ noun, result string }{
	"absorbed":               {"slot", "registered"},
	"voided":                 {"invalid slot", "skipped"},
	"copies made":            {"slot", "copied to a replica"},
	"slots resolved":         {"slot", "compacted"},
	"outputs":                {"object", "written"},
	"members failed":         {"stream", "could not be compacted"},
	"slots condemned":        {"slot", "marked for deletion"},
	"slots deleted":          {"slot", "deleted"},
	"streams trimmed":        {"row range", "expired"},
	"watermarks raised":      {"shard", "trimmed by retention"},
	"refs retired":           {"deleted row range", "removed from the catalog"},
	"deadline reached":       {"deletion deadline", "reached"},
	"streams purged":         {"stream", "purged"},
	"streams forgotten":      {"stream name", "erased"},
	"rows removed":           {"replaced or deleted record", "removed"},
	"aborted rows removed":   {"aborted record", "removed"},
	"aborts forgotten":       {"aborted transaction", "cleaned up"},
	"uploads aborted":        {"unfinished upload", "aborted"},
	"aborts failed":          {"unfinished upload", "could not be aborted"},
	"mirror keys deleted":    {"mirror key", "deleted"},
	"relay objects deleted":  {"relay object", "deleted"},
	"reap-checks armed":      {"untracked object", "queued for deletion"},
	"strays deleted":         {"late upload", "deleted"},
	"trim records folded":    {"trim record", "merged"},
	"trim records deleted":   {"trim record", "deleted"},
	string(reap.Reaped):      {"object", "deleted"},
	string(reap.GoneBefore):  {"object", "already deleted"},
	string(reap.GoneAlone):   {"unused object", "already missing"},
	string(orphan.Judged):    {"abandoned upload", "deleted"},
	string(cleaner.ByRatio):  {"partition", "cleaned for min.cleanable.dirty.ratio"},
	string(cleaner.ByLag):    {"partition", "cleaned for max.compaction.lag.ms"},
	string(cleaner.ByExpiry): {"partition", "cleaned of expired tombstones"},
	string(cleaner.ByAbort):  {"partition", "cleaned of aborted records"},
	string(cleaner.BySearch): {"partition", "cleaned for a tombstone's deadline"},
}

// routineOutcomes change no data, or repeat another outcome.
var routineOutcomes = []string{
	"done", "idle", "batch", "rewritten", "footers read", "key passes", "refs straddling",
	string(reap.TrimCondemned), string(reap.TrimArmed), string(orphan.LookedAt), string(orphan.NoIntent),
}

func (a *serverCommands) printSummary(t *tier, s auditor.Summary) error {
	if a.json {
		return a.printJSON(struct {
			auditor.Summary
			Requests map[string]int64 `json:"requests"`
		}{s, requestsOf(t)})
	}
	return a.printJobs(&s)
}

// printJobs leaves out the jobs that have nothing to report.
func (a *serverCommands) printJobs(s *auditor.Summary) error {
	rows := [][]string{{"JOB", "RESULT"}}
	for _, name := range sorted(s.Duties) {
		if results := jobResults(s.Duties[name]); len(results) > 0 {
			rows = append(rows, []string{name, strings.Join(results, ", ")})
		}
	}
	if len(rows) == 1 {
		rows = [][]string{{"No job did any work."}}
	}
	if err := table(a.out, rows); err != nil {
		return err
	}
	if s.Held != "" {
		fmt.Fprintf(a.out, "deletes are paused: %s\n", s.Held)
	}
	if b := s.Budget; b != nil && b.BytesPerSecond+b.Requests > 0 {
		fmt.Fprintf(a.out, "budget (shared by %s): %s, %s; throttled for %.0f s\n", countOf(b.Auditors, "auditor"),
			perSecond(b.BytesPerSecond, bytesText(int64(b.BytesPerSecond))), perSecond(b.Requests, fmt.Sprintf("%.1f requests", b.Requests)), b.WaitedSeconds)
	}
	return nil
}

func jobResults(d auditor.DutySummary) (results []string) {
	for _, outcome := range sorted(d.Outcomes) {
		n := d.Outcomes[outcome]
		if text, ok := outcomeTexts[outcome]; ok {
			results = append(results, countOf(n, text.noun)+" "+text.result)
		} else if d.Kept[outcome] == 0 && !slices.Contains(routineOutcomes, outcome) {
			results = append(results, fmt.Sprintf("%s: %d", outcome, n))
		}
	}
	if d.Rows > 0 {
		results = append(results, countOf(d.Rows, "row"))
	}
	if d.Bytes > 0 {
		results = append(results, bytesText(d.Bytes))
	}
	if d.Failed > 0 {
		results = append(results, countOf(d.Failed, "failure"))
	}
	onlyFoundLiveRows := len(results) == 0 && len(d.Kept) == 1 && d.Kept[string(reap.Stands)] > 0
	if len(d.Kept) > 0 && !onlyFoundLiveRows {
		results = append(results, "skipped: "+keptText(d.Kept))
	}
	if len(results) > 0 && d.Due > 0 {
		age := time.Duration(d.DebtAge) * time.Second
		results = append(results, fmt.Sprintf("%s queued for up to %v", countOf(d.Due, "task"), age))
	}
	return results
}

func perSecond(share float64, text string) string {
	if share == 0 {
		return "unlimited"
	}
	return text + "/s"
}
