package postgres

import "context"

// The first eight digits of a WAL file's name are its timeline.
const askTimeline = "SELECT CASE WHEN pg_is_in_recovery() THEN '' ELSE left(pg_walfile_name(pg_current_wal_lsn()), 8) END"

// Timeline returns a value that a restart keeps, and that a promotion or a point-in-time recovery
// changes. It is empty on a standby, and on a server that does not reveal it.
func (d *DB) Timeline(ctx context.Context) (timeline string, err error) {
	err = d.read(ctx, "Timeline", func(t *tx) error { return t.c.QueryRow(t.ctx, askTimeline).Scan(&timeline) })
	switch codeOf(err) {
	case codeNoRight, "0A000", "42883", "55000": // not supported, no such function, unsuitable wal_level
		return "", nil
	}
	return timeline, err
}
