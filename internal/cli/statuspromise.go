package cli

import (
	"fmt"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/server/health"
)

func (a *diagnoseCommands) printPromise(report *health.Report) {
	if report.Promise == nil {
		return // the status is incomplete
	}
	if text := report.Promise.String(); text != "" {
		fmt.Fprint(a.out, "\n", printable.Text(text))
	}
	if losslessWithoutStandby(report.Status) {
		fmt.Fprintf(a.out, "Warning: %s.\n", unsupportedDeclaration)
	}
}

func losslessWithoutStandby(st *health.Status) bool {
	asynchronous := st.Standby != nil && st.Standby.Names == ""
	return asynchronous && st.CatalogFailover == lostcommits.Lossless
}

func (a *diagnoseCommands) printOffsetGaps(gaps *health.OffsetGaps) {
	if gaps == nil {
		return
	}
	fmt.Fprintln(a.out)
	for _, g := range gaps.Gaps {
		fmt.Fprintln(a.out, printable.Text(g.What))
	}
	fmt.Fprintln(a.out, printable.Text(gaps.Next))
}
