package cli

import (
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/server/health"
)

// printDead reports deleted rows that are still stored, if there are any.
func (a *diagnoseCommands) printDead(d catalog.DeadTotals, now time.Time) {
	if d.Objects > 0 {
		when := "next removal starts by"
		if !d.NextDeadline.After(now) {
			when = "queued for removal by an auditor since"
		}
		fmt.Fprintf(a.out, "Dead bytes: %s in %s, oldest %s, %s %s.\n",
			bytesText(d.Bytes), countOf(d.Objects, "object"), time.Duration(d.OldestAgeSeconds)*time.Second, when, d.NextDeadline.Format(time.RFC3339))
	}
}

// printDeletions is the part of status about dead bytes, cleaning and purges.
func (a *diagnoseCommands) printDeletions(st *health.Status) {
	a.printDead(st.Dead, st.Time)
	if c := st.Cleaning; c.Due > 0 {
		fmt.Fprintf(a.out, "Compacted topics: %d of %s due for cleaning, for up to %s.\n", c.Due, countOf(c.Partitions, "partition"), time.Duration(c.BehindSeconds)*time.Second)
	} else if c.Partitions > 0 {
		fmt.Fprintf(a.out, "Compacted topics: %s, none due for cleaning.\n", countOf(c.Partitions, "partition"))
	}
	if n := st.Markers[string(catalog.DutyPurge)].Standing; n > 0 {
		fmt.Fprintf(a.out, "Purge in progress for %s.\n", countOf(n, "stream"))
	}
	if n := st.Receipts.Pending; n > 0 {
		fmt.Fprintf(a.out, "%s pending; see strandline receipts ls.\n", countOf(n, "receipt"))
	}
}
