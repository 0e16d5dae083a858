package postgres

const (
	// vacuumsToJudge have to finish before growth is blamed on vacuum. The first may have begun too early.
	vacuumsToJudge = 2
	// unvacuumedLimits is how many limits the table may grow by while it waits for autovacuum, which
	// comes once per minute. That matters only if the writers' role does not own the table.
	unvacuumedLimits = 8
)

// mirrorUsageQuery reads a mirrorUsage. Every role can call these functions.
const mirrorUsageQuery = `SELECT pg_total_relation_size(t), pg_stat_get_tuples_deleted(t), pg_stat_get_dead_tuples(t),
	pg_stat_get_vacuum_count(t) + pg_stat_get_autovacuum_count(t) FROM CAST('mirror' AS regclass) t`

// mirrorUsage is the size and the statistics of the mirror table, which all writers share.
type mirrorUsage struct {
	sizeBytes int64
	deleted   int64 // pieces, in total
	dead      int64 // deleted pieces that still take space
	vacuums   int64 // finished, in total
}

// mirrorGrowth judges vacuum by its result. PostgreSQL's views do not show everything that holds it
// back, such as a query on a reader instance of a managed service.
type mirrorGrowth struct {
	known bool
	base  mirrorUsage // when vacuum was last seen to keep up
}

// resetBase accepts the table's growth so far.
func (g *mirrorGrowth) resetBase(now mirrorUsage) { g.known, g.base = true, now }

// exceeds records a check, and reports whether the table has grown by more than limit because its
// deleted pieces stay. Growth by live pieces does not count, since each writer limits its own.
func (g *mirrorGrowth) exceeds(now mirrorUsage, limit int64) bool {
	deleted, kept := now.deleted-g.base.deleted, now.dead-g.base.dead
	statisticsWereReset := deleted < 0
	mostAreRemoved := kept <= deleted/2
	if !g.known || statisticsWereReset || mostAreRemoved {
		g.resetBase(now)
		return false
	}
	grown := now.sizeBytes - g.base.sizeBytes
	if now.vacuums-g.base.vacuums < vacuumsToJudge {
		return grown/unvacuumedLimits > limit
	}
	return grown > limit
}
