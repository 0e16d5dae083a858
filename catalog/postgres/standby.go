package postgres

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/catalog"
)

// askStandby uses only what every role can see: the names of standbys, and the waits of its own
// sessions. A standby counts as connected if its name occurs anywhere in the setting.
const askStandby = `SELECT names, names <> '' AND NOT EXISTS (
		SELECT FROM pg_stat_replication WHERE strpos(names, '*') > 0 OR strpos(lower(names), lower(application_name)) > 0
	), waiting, coalesce(extract(epoch FROM clock_timestamp() - since) * 1000, 0)::int8
FROM current_setting('synchronous_standby_names') names, (
	SELECT count(*) AS waiting, min(query_start) AS since FROM pg_stat_activity
	WHERE wait_event = 'SyncRep' AND datname = current_database() AND query_start < clock_timestamp() - $1::int8 * interval '1 ms'
) w WHERE NOT pg_is_in_recovery()`

// probeAcquireWait is how long StandbyStatus waits for the pool, which hanging commits may have filled.
const probeAcquireWait = 500 * time.Millisecond

// StandbyStatus tells Strandline's own packages about the synchronous standby.
func (d *DB) StandbyStatus(ctx context.Context) (catalog.StandbyStatus, error) {
	if err := d.enter(); err != nil {
		return catalog.StandbyStatus{}, err
	}
	defer d.closing.RUnlock()
	if status, err := d.readStandbyPooled(ctx); err == nil {
		return status, nil
	}
	c, err := connectOutsidePool(ctx, d.pool.Config())
	if err != nil {
		return catalog.StandbyStatus{}, mapError("StandbyStatus", err)
	}
	status, err := readStandby(ctx, c)
	return status, mapError("StandbyStatus", errors.Join(err, c.Close(ctx)))
}

func (d *DB) readStandbyPooled(ctx context.Context) (catalog.StandbyStatus, error) {
	waiting, cancel := context.WithTimeout(ctx, probeAcquireWait)
	defer cancel()
	c, err := d.queue.acquire(waiting, d.pool)
	if err != nil {
		return catalog.StandbyStatus{}, err
	}
	defer d.queue.release(c)
	return readStandby(ctx, c.Conn())
}

// readStandby returns the zero status on a standby, and on a server that hides its statistics.
func readStandby(ctx context.Context, c *pgx.Conn) (catalog.StandbyStatus, error) {
	var s catalog.StandbyStatus
	var longestMillis int64
	err := queryActivity(ctx, c, asObserver, func(b *pgx.Batch) {
		b.Queue(askStandby, stalledAfter.Milliseconds()).QueryRow(func(row pgx.Row) error {
			return row.Scan(&s.Names, &s.NoneConnected, &s.Waiting, &longestMillis)
		})
	})
	if errors.Is(err, pgx.ErrNoRows) || codeOf(err) == codeNoRight {
		return catalog.StandbyStatus{}, nil
	}
	if err != nil {
		return catalog.StandbyStatus{}, err
	}
	s.Known, s.Longest = true, time.Duration(longestMillis)*time.Millisecond
	return s, nil
}
