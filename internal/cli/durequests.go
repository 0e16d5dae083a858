package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/server/health"
)

// measureRequests starts the process's meter. aud is its auditor, or nil.
func (t *tier) measureRequests(role health.RequesterRole, name func() string, aud *auditor.Auditor) {
	t.requests = health.NewRequestMeter(t.Stores, func() health.Requester {
		who := health.Requester{Role: role, Name: name()}
		if aud != nil {
			who.Auditors = max(aud.Summary().Auditors, 1)
		}
		return who
	})
}

func (t *tier) reportRequests(ctx context.Context) error {
	return t.requests.Report(ctx, t.Catalog, t.Logger)
}

// serveRequests is GET /v1/requests of a process without a catalog.
func (t *tier) serveRequests(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(health.OwnRequests(t.requests)) // the client has gone
}

func (a *diagnoseCommands) printRequests(r *health.Requests, storage health.Stored) error {
	row := func(rates health.RequestRates, dollars float64, measured, who string) []string {
		return []string{dollarsText(dollars), rateText(rates.Put), rateText(rates.List), rateText(rates.Get), measured, who}
	}
	rows := [][]string{{"PER MONTH", "PUT/S", "LIST/S", "GET/S", "MEASURED OVER", "REQUESTS OF"}}
	for _, p := range r.Processes {
		rows = append(rows, row(p.PerSecond, p.Dollars, measuredPeriod(p).String(), printable.Name(string(p.Role)+" "+p.Name)))
	}
	if len(r.Processes) == 0 {
		fmt.Fprintln(a.out, "The cost of requests is unknown, because no running writer or auditor has reported its requests yet.")
		return nil
	}
	if err := table(a.out, append(rows, row(r.PerSecond, r.Dollars, "-", "total"))); err != nil {
		return err
	}
	_, err := fmt.Fprintf(a.out, "\n%s\nThis excludes requests by %s.\n", monthlyCostText(r, storage), printable.Name(strings.Join(r.Missing, ", ")))
	return err
}

// settledRequests is the shortest period whose rates are not dominated by a process's start. A young
// process measures half of its life. The console's usage.js has the same limit.
const settledRequests = 5 * time.Minute

// monthlyCostText needs at least one process.
func monthlyCostText(r *health.Requests, storage health.Stored) string {
	total := dollarsText(storage.Dollars + r.Dollars)
	shortest := measuredPeriod(slices.MinFunc(r.Processes, func(a, b health.ProcessRequests) int { return cmp.Compare(a.Seconds, b.Seconds) }))
	if shortest >= settledRequests {
		return fmt.Sprintf("Storage and requests cost about %s per month.", total)
	}
	return fmt.Sprintf("Storage and requests would cost %s per month at these rates, but a period of %s is too short to extrapolate from. Check again in 10 minutes.", total, shortest)
}

func measuredPeriod(p health.ProcessRequests) time.Duration {
	return time.Duration(p.Seconds * float64(time.Second)).Round(time.Second)
}

func rateText(perSecond float64) string { return fmt.Sprintf("%.2f", perSecond) }
