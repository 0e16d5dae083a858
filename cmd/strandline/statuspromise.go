package main

import (
	"fmt"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/service/health"
	"github.com/strandline/strandline/internal/state/lostcommits"
)

func (a *app) printPromise(report *health.Report) {
	if report.Promise == nil {
		return // an older server
	}
	fmt.Fprint(a.out, "\n", printable.Text(report.Promise.String()))
	asynchronous := report.Standby != nil && report.Standby.Names == ""
	if asynchronous && report.CatalogFailover == lostcommits.Lossless {
		fmt.Fprintf(a.out, "Warning: %s.\n", unsupportedDeclaration)
	}
}

func (a *app) printOffsetGaps(gaps *health.OffsetGaps) {
	if gaps == nil {
		return
	}
	fmt.Fprintln(a.out)
	for _, g := range gaps.Gaps {
		fmt.Fprintln(a.out, printable.Text(g.What))
	}
	fmt.Fprintln(a.out, printable.Text(gaps.Next))
}
