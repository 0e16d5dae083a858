//go:build unix

package cluster

import (
	"cmp"
	"context"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/harness/catalogrows"
)

const (
	// With the default graces, the catalog would keep each abort for longer than a soak lasts.
	soakReadGrace, soakOrphanGrace = time.Minute, 5 * time.Minute

	// historyRowBytes is roughly the size of a row of history in PostgreSQL, with its indexes.
	historyRowBytes = 300

	// Each of these counters is raised before its event can leave a row in the catalog.
	databaseRestarts = "database restarts and failovers"
	epochsAdded      = "epochs added"
	chainsAdded      = "chains added"
)

func (u *usage) sampleCatalog(saveListing bool) {
	ctx, cancel := context.WithTimeout(u.ctx, callTimeout)
	defer cancel()
	census, censusErr := catalogrows.Read(ctx, u.ours.schema)
	sizesKiB, sizeErr := u.ours.schema.SizesKiB(ctx)
	if err := cmp.Or(censusErr, sizeErr); err != nil {
		u.event("SAMPLE catalog: unavailable: %.200q", err)
		return
	}
	u.noteCatalog(census, sizesKiB)
	if saveListing {
		path := u.site.Dir("logs/at-" + time.Now().Format("150405") + "-catalog.txt")
		u.must(os.WriteFile(path, census.Listing(), 0o644))
	}
}

// noteCatalog checks the history at once, and keeps the live counts for judge.
func (u *usage) noteCatalog(census *catalogrows.Census, sizesKiB map[string]int64) {
	live, history := census.Counts()
	u.event("SAMPLE catalog: %d KiB, most in %s", sumOf(sizesKiB), listAtLeast(100, sizesKiB))
	u.event("SAMPLE live rows: %d %s", sumOf(live), listAtLeast(1, live))
	u.event("SAMPLE history rows: %d %s", sumOf(history), listAtLeast(1, history))
	historyKiB := sumOf(history) * historyRowBytes >> 10
	u.note(resource{"catalog", "KiB without history", 25, 2 << 10}, sumOf(sizesKiB)-historyKiB)
	u.note(resource{"catalog", "live rows", 25, 200}, sumOf(live))
	for kind, rows := range live {
		u.note(resource{"catalog", "rows of " + string(kind), 25, kind.Noise()}, rows)
	}
	u.checkHistory(census)
}

// checkHistory reports each kind only once.
func (u *usage) checkHistory(census *catalogrows.Census) {
	findings := census.Check(catalogrows.Run{
		ReadGrace:        soakReadGrace,
		OrphanGrace:      soakOrphanGrace,
		Epochs:           int64(1 + u.count(epochsAdded)),
		Chains:           int64(gameShards + u.count(chainsAdded)),
		DatabaseRestarts: int64(u.count(databaseRestarts)),
		TransactionalIDs: gameShards, // the application runs one loop for each
	})
	for _, kind := range slices.Sorted(maps.Keys(findings)) {
		if u.add("samples with a leak of "+string(kind), 1) == 1 {
			u.complain("leak: in the catalog, %v", findings[kind])
		}
	}
}
