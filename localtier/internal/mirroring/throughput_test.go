package mirroring

import (
	"math"
	"testing"
	"time"
)

func TestThroughputTellsASlowDatabaseFromADistantOne(t *testing.T) {
	const bytes, took = 1 << 20, 500 * time.Millisecond
	var database throughput
	now := time.Now()
	commit := func(distances ...time.Duration) float64 {
		for _, distance := range distances {
			now = now.Add(took)
			database.observe(now, bytes, took, distance)
		}
		return database.sustained(now)
	}
	if limit := commit(took, took, took, took); !math.IsInf(limit, 1) {
		t.Errorf("a distant database is limited to %.0f bytes per second", limit)
	}
	// Other requests wait for the large commits, from the first one on.
	if limit := commit(0, took, took, took); limit > bytes/took.Seconds() {
		t.Errorf("a database that takes %d bytes in %v is limited to %.0f per second", bytes, took, limit)
	}
}
