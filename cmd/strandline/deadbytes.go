package main

import (
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
)

// printDead reports deleted rows that are still stored, if there are any.
func (a *app) printDead(d catalog.DeadTotals) {
	if d.Objects > 0 {
		fmt.Fprintf(a.out, "Dead bytes: %s in %s, oldest %s, next deadline %s.\n",
			bytesText(d.Bytes), countOf(d.Objects, "object"), time.Duration(d.OldestAgeSeconds)*time.Second, d.NextDeadline.Format(time.RFC3339))
	}
}

// printDeletions is the part of status about dead bytes and purges.
func (a *app) printDeletions(st *statusOut) {
	a.printDead(st.Dead)
	if n := st.Markers[string(catalog.DutyPurge)].Standing; n > 0 {
		fmt.Fprintf(a.out, "Purge in progress for %s.\n", countOf(n, "stream"))
	}
}
