package exportsource

import (
	"slices"

	"github.com/strandline/strandline/catalog"
)

// noteRestore finds a restore since the previous run, and moves the cursor back to the restored chains.
// A restore opens a new epoch, so no row can appear at the positions that the cursor gives up.
func (r *run) noteRestore(rows []catalog.ChainRow, tops []catalog.Topology) {
	restores := catalog.Restores(tops)
	if len(restores) == 0 {
		return
	}
	opened := restores[len(restores)-1].Opened
	seen := opened <= r.cursor.Restored || slices.ContainsFunc(r.cursor.Chains, func(c *chainCursor) bool { return c.Epoch >= opened })
	r.cursor.Restored = max(r.cursor.Restored, opened)
	if seen || len(r.cursor.Chains) == 0 {
		return
	}
	r.cursor.Chains = slices.DeleteFunc(r.cursor.Chains, func(c *chainCursor) bool {
		i := slices.IndexFunc(rows, func(row catalog.ChainRow) bool { return row.Chain == c.chain() })
		if i >= 0 {
			c.Next, c.Listed = min(c.Next, rows[i].NextSeq), min(c.Listed, rows[i].NextSeq)
		}
		return i < 0
	})
	// Nothing shows that no exported row was undone: a surviving catalog keeps its chains' ends, and a
	// trim removes its marks of the missing rows.
	r.restored = []Stale{{
		Cause: Restored, Certainty: Possible,
		Message: "the deployment was restored from a backup after the previous run, so the files keep any rows that the restore undid",
	}}
}
