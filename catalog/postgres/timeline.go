package postgres

import (
	"context"
	"strings"
)

const (
	askSystem = "SELECT system_identifier::text FROM pg_control_system()"
	// The first eight digits of a WAL file's name are its timeline.
	askTimeline = "SELECT CASE WHEN pg_is_in_recovery() THEN '' ELSE left(pg_walfile_name(pg_current_wal_lsn()), 8) END"
	// A server that starts from a base backup renames the backup's label. Without archive recovery it
	// keeps the timeline, so only that file tells it from the original.
	askBackup  = "SELECT coalesce(extract(epoch FROM (pg_stat_file('backup_label.old', true)).modification)::bigint, 0)::text"
	askMayStat = "SELECT has_function_privilege('pg_stat_file(text, boolean)', 'EXECUTE')"
)

// Timeline returns a value that a restart keeps, and that a promotion or a point-in-time recovery
// changes. It has three parts, separated by slashes: the system identifier, the timeline, and the time of
// the base backup that the server was last started from. A part that the server does not reveal is
// empty. The result is empty on a standby, and if the server reveals nothing.
func (d *DB) Timeline(ctx context.Context) (timeline string, err error) {
	if standby, err := d.IsStandby(ctx); standby || err != nil {
		return "", err
	}
	var parts [3]string
	for _, read := range []func(*tx) error{
		func(t *tx) error { return t.c.QueryRow(t.ctx, askSystem).Scan(&parts[0]) },
		func(t *tx) error { return t.c.QueryRow(t.ctx, askTimeline).Scan(&parts[1]) },
		func(t *tx) error { return t.readBackupTime(&parts[2]) },
	} {
		if err := d.read(ctx, "Timeline", read); err != nil && !isRefusedFunction(err) {
			return "", err
		}
	}
	if parts == [3]string{} {
		return "", nil
	}
	return strings.Join(parts[:], "/"), nil
}

// readBackupTime checks the privilege first, because most roles lack it and the server logs each refusal.
func (t *tx) readBackupTime(into *string) error {
	var allowed bool
	if err := t.c.QueryRow(t.ctx, askMayStat).Scan(&allowed); err != nil || !allowed {
		return err
	}
	return t.c.QueryRow(t.ctx, askBackup).Scan(into)
}

func isRefusedFunction(err error) bool {
	switch codeOf(err) {
	case codeNoRight, "0A000", "42883", "55000": // not supported, no such function, unsuitable wal_level
		return true
	}
	return false
}
