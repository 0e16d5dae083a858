package cli

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sort"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/auditor/dryrun"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/objstore"
)

// planListRows keeps the lists of a plan readable with thousands of streams.
const planListRows = 20

// planAudit is auditor --once in a sandbox.
func (a *serverCommands) planAudit(ctx context.Context, r *auditorRun, live *tier, log *slog.Logger) error {
	sandbox := &tier{}
	result, err := dryrun.Run(ctx, live.Node, func(ctx context.Context, n *node.Node) (auditor.Summary, error) {
		sandbox.Node = n
		aud, err := r.prepare(ctx, sandbox, log)
		if err != nil {
			return auditor.Summary{}, err
		}
		return r.auditOnce(ctx, sandbox, aud)
	})
	if result == nil {
		return err
	}
	if !a.json {
		return firstOf(err, a.printAuditPlan(result))
	}
	return firstOf(err, a.printJSON(struct {
		*dryrun.Result
		Requests map[string]int64 `json:"requests"`
	}{result, sentRequests(live, sandbox)}))
}

// sentRequests leaves out the sandbox's writes, which never reach a bucket.
func sentRequests(live, sandbox *tier) map[string]int64 {
	sent := requestsOf(live)
	for op, n := range requestsOf(sandbox) {
		switch objstore.Op(op) {
		case objstore.OpGet, objstore.OpHead, objstore.OpList, objstore.OpListUploads:
			sent[op] += n
		}
	}
	return sent
}

func (a *serverCommands) printAuditPlan(r *dryrun.Result) error {
	fmt.Fprint(a.out, "Dry run: nothing was changed. A real run would report:\n\n")
	if err := a.printJobs(&r.Summary); err != nil {
		return err
	}
	expired := [][]string{{"WOULD EXPIRE", "ROWS", "SIZE"}}
	for _, s := range r.Plan.Streams {
		expired = append(expired, []string{s.Stream, boundText(s.Amount) + num(s.Rows), bytesText(s.Bytes)})
	}
	largestFirst := slices.Clone(r.Plan.Deleted)
	sort.SliceStable(largestFirst, func(i, j int) bool { return largestFirst[i].Bytes > largestFirst[j].Bytes })
	deleted := [][]string{{"WOULD BE DELETED", "SIZE"}}
	for _, o := range largestFirst {
		deleted = append(deleted, []string{o.Key, bytesText(o.Bytes)})
	}
	for _, list := range [][][]string{deleted, expired, planTotals(&r.Plan)} {
		if err := a.printPlanList(list); err != nil {
			return err
		}
	}
	return nil
}

func planTotals(p *dryrun.Plan) [][]string {
	totals := [][]string{
		{"TOTAL", "COUNT", "SIZE"},
		{"expire permanently", boundText(p.Expired) + countOf(p.Expired.Rows, "row"), bytesText(p.Expired.Bytes)},
		{"compact", countOf(p.Compacted.Rows, "row"), bytesText(p.Compacted.Bytes)},
		{"delete from the bucket", countOf(len(p.Deleted), "object"), bytesText(p.DeletedBytes)},
	}
	if p.CleanedRows > 0 {
		totals = append(totals, []string{"remove as replaced or aborted", countOf(p.CleanedRows, "row"), "-"})
	}
	return totals
}

func boundText(a dryrun.Amount) string {
	if a.UpperBound {
		return "up to "
	}
	return ""
}

// printPlanList prints the start of a table, unless it has only its heading.
func (a *serverCommands) printPlanList(rows [][]string) error {
	if len(rows) == 1 {
		return nil
	}
	fmt.Fprintln(a.out)
	shown := min(len(rows), 1+planListRows)
	if err := table(a.out, rows[:shown]); err != nil {
		return err
	}
	if shown < len(rows) {
		fmt.Fprintf(a.out, "and %d more; --json lists them\n", len(rows)-shown)
	}
	return nil
}
