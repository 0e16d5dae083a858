package postgres

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/forgotten"
)

// ForgetStreams implements catalog.Forgetter. It locks the streams first, and in name order like an
// absorb, so that the delete sees the refs and markers of whoever held them.
func (d *DB) ForgetStreams(ctx context.Context, b catalog.ForgetBatch) (removed int, err error) {
	n := len(b.Streams)
	names, markers := make([]string, n), make([]string, n)
	lastEpochs, lastSeqs, liveEpochs, liveSeqs, ids := make([]int64, n), make([]int64, n), make([]int64, n), make([]int64, n), make([]int64, n)
	for i := range b.Streams {
		s := &b.Streams[i]
		ids[i], names[i], markers[i] = s.ID, s.Name, catalog.StreamID(s.ID)
		lastEpochs[i], lastSeqs[i], liveEpochs[i], liveSeqs[i] = int64(s.Last.Epoch), int64(s.Last.Seq), int64(s.LiveFrom.Epoch), int64(s.LiveFrom.Seq)
	}
	err = d.write(ctx, "ForgetStreams", func(t *tx) error {
		if err := t.excludeOlder(b); err != nil {
			return err
		}
		for _, key := range b.Burned {
			t.exec(`WITH gone AS (DELETE FROM intent WHERE key = $1 AND state = $2 RETURNING key)
 DELETE FROM marker WHERE duty = $3 AND id IN (SELECT key FROM gone)`, plain(key), string(catalog.IntentBurned), string(catalog.DutyOrphan))
		}
		for _, e := range b.Events {
			t.exec("UPDATE audit SET subject = $1, detail = $2 WHERE seq = $3", plain(e.Subject), plain(e.Detail), e.Seq)
		}
		t.exec("SELECT 1 FROM stream WHERE id = ANY($1::int8[]) ORDER BY name FOR UPDATE", ids)
		deleted, err := t.execN(`DELETE FROM stream s USING unnest($1::int8[], $2::bytea[], $3::int8[], $4::int8[], $5::int8[], $6::int8[], $7::text[])
 j(id, name, last_epoch, last_seq, live_epoch, live_seq, marker)
 WHERE s.id = j.id AND (s.name, s.last_epoch, s.last_seq, s.live_epoch, s.live_seq) = (j.name, j.last_epoch, j.last_seq, j.live_epoch, j.live_seq)
 AND NOT EXISTS (SELECT 1 FROM ref r WHERE r.stream = s.id) AND NOT EXISTS (SELECT 1 FROM marker m WHERE m.duty = $8 AND m.id = j.marker COLLATE "C")`,
			ids, bytesOf(names), lastEpochs, lastSeqs, liveEpochs, liveSeqs, markers, string(catalog.DutyTeardown))
		removed = int(deleted)
		return err
	})
	if err != nil {
		return 0, err
	}
	return removed, nil
}

// markCurrent takes a lock for each version that excludes older releases, but not this one.
const markCurrent = "SELECT pg_try_advisory_lock_shared(1398035020, 1001), pg_try_advisory_lock_shared(1398035020, 1002), pg_try_advisory_lock_shared(1398035020, 1003), pg_try_advisory_lock_shared(1398035020, 1004), pg_try_advisory_lock_shared(1398035020, 1005), pg_try_advisory_lock_shared(1398035020, 1006)"

// olderSessions finds the sessions of strandline without a version's lock, except those that are still
// connecting. One that is overlooked, for example on a standby, is refused like one that starts later.
const olderSessions = `SELECT count(*), coalesce(string_agg(DISTINCT coalesce(host(client_addr), 'local or hidden'), ', '), '') FROM pg_stat_activity a
 WHERE datname = current_database() AND pid <> pg_backend_pid() AND coalesce(backend_start < clock_timestamp() - interval '1 s', true)
 AND (application_name LIKE '%strandline%' OR application_name = current_setting('application_name'))
 AND pid <> ALL (ARRAY(SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND classid = 1398035020 AND objid::int8 = $1 AND pid IS NOT NULL))`

func (t *tx) excludeOlder(b catalog.ForgetBatch) error {
	var version int
	var release string
	switch {
	case b.Exclude07:
		version, release = after07Version, "0.7.0"
	case b.Exclude06:
		version, release = after06Version, "0.6.0"
	default:
		return nil
	}
	var done bool
	if _, err := t.one("SELECT EXISTS (SELECT FROM goose_db_version WHERE is_applied AND version_id >= $1)", []any{version}, &done); err != nil || done {
		return err
	}
	if !b.Force {
		var sessions int
		var hosts string
		if _, err := t.one(olderSessions, []any{version}, &sessions, &hosts); err != nil {
			return err
		}
		if sessions > 0 {
			return fmt.Errorf("%w (release %s or older; %d database sessions, from %s); upgrade or stop it first", forgotten.ErrOlderProcess, release, sessions, hosts)
		}
	}
	t.exec("INSERT INTO goose_db_version (version_id, is_applied) VALUES ($1, true)", version)
	return nil
}
