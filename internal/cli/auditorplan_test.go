package cli

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/auditor/dryrun"
	"github.com/strandline/strandline/reap"
)

func TestAuditorPlanPrecedesTheRun(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	appendOnce(t, "one", "--dir", dir)
	occupied := httptest.NewServer(nil)
	defer occupied.Close()
	once := []string{"auditor", "--once", "--dir", dir, "--linger", "0s", "--http", occupied.Listener.Addr().String()}
	cli(t, "", with(once, "--dry-run", "--duty", "settle")...).want(t, exitOK, "waiting for --settle-age")
	once = with(once, "--settle-age", "0")
	cli(t, "", with(once, "--dry-run")...).want(t, exitOK, "1 object written", "1 row", "TOTAL")
	cli(t, "", with(once, "--dry-run", "--json")...).want(t, exitOK, `"plan"`, `"slots resolved"`, `"requests"`)
	cli(t, "", once...).want(t, exitOK, "1 object written", "1 row")
	cli(t, "", once...).want(t, exitOK, "No job did any work")
}

func TestJobResults(t *testing.T) {
	for want, job := range map[string]auditor.DutySummary{
		"":                            {Started: 1, Outcomes: map[string]int{"done": 5}},
		"2 slots marked for deletion": {Outcomes: map[string]int{"condemned": 1, "slots condemned": 2}},
		"unforeseen: 3, 1 failure":    {Failed: 1, Outcomes: map[string]int{"unforeseen": 3}},
	} {
		if got := strings.Join(jobResults(job), ", "); got != want {
			t.Errorf("%+v: got %q, want %q", job, got, want)
		}
	}
}

func TestJobThatOnlyFoundLiveRowsIsNotListed(t *testing.T) {
	live := map[string]int{string(reap.Stands): 1}
	if got := jobResults(auditor.DutySummary{Outcomes: live, Kept: live}); len(got) > 0 {
		t.Errorf("got %q, want no results", got)
	}
}

func TestPlanListsTheLargestDeletions(t *testing.T) {
	var r dryrun.Result
	r.Plan.Deleted = make([]dryrun.Object, planListRows+1)
	r.Plan.Deleted[planListRows] = dryrun.Object{Key: "pack/large", Bytes: 100}
	var out strings.Builder
	a := &app{streams: streams{out: &out}}
	stopOnError(t, (&serverCommands{a}).printAuditPlan(&r))
	if !strings.Contains(out.String(), "pack/large") {
		t.Errorf("the plan omits the largest object:\n%s", &out)
	}
}
