package postgres

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/internal/catalog/standby"
)

// The row with the empty key is no record, and no listing includes it. On a server with a synchronous
// standby, it has the version and time of the latest delete; see standby.Observation.Records.
const (
	askLastDelete = "SELECT " + column.States + " FROM state WHERE key = ''"
	setLastDelete = "INSERT INTO state VALUES ('', '', $1::int8, $2::int8) ON CONFLICT (key) DO UPDATE SET version = $1, updated = $2"
)

// GetState implements catalog.StateStore.
func (d *DB) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	page, err := d.stateRange(ctx, "GetState", key, key, 1)
	return catalog.OneState(key, page, err)
}

// ListState implements catalog.StateStore.
func (d *DB) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	first, last := catalog.StateRange(prefix, after)
	return d.stateRange(ctx, "ListState", first, last, limit)
}

// GetStates returns the records that exist, by key, with one query.
func (d *DB) GetStates(ctx context.Context, keys []string) (map[string]catalog.StateRecord, error) {
	page, err := d.queryState(ctx, "GetStates", len(keys), "key = ANY($1::bytea[])", bytesOf(keys))
	found := make(map[string]catalog.StateRecord, len(page.Records))
	for _, r := range page.Records {
		found[r.Key] = r
	}
	return found, err
}

// NamedStates returns, by key, the records whose key continues after the prefix with OWNER/NAME or
// OWNER/NAME#PAGE, for any owner and one of the names. It makes one query.
func (d *DB) NamedStates(ctx context.Context, prefix string, names []string) ([]catalog.StateRecord, error) {
	const where = `key BETWEEN $1::bytea AND $2::bytea
 AND split_part(split_part(encode(substr(key, $3::int8::int4), 'escape'), '/', 2), '#', 1)
 IN (SELECT encode(name, 'escape') FROM unnest($4::bytea[]) name) ORDER BY key`
	first, last := catalog.StateRange(prefix, "")
	page, err := d.queryState(ctx, "NamedStates", standby.Listing, where, []byte(first), []byte(last), int64(len(prefix)+1), bytesOf(names))
	return page.Records, err
}

func (d *DB) stateRange(ctx context.Context, verb, first, last string, limit int) (catalog.StatePage, error) {
	keys := standby.Listing
	if first == last {
		keys = 1
	}
	page, err := d.queryState(ctx, verb, keys, "key BETWEEN $1::bytea AND $2::bytea ORDER BY key LIMIT $3::int8", []byte(first), []byte(last), int64(catalog.StatePageSize(limit)+1))
	return catalog.NewStatePage(page.Records, limit, page.Now), err
}

// queryState finds no records if the table is missing.
func (d *DB) queryState(ctx context.Context, verb string, keys int, where string, args ...any) (catalog.StatePage, error) {
	var records []catalog.StateRecord
	var done *tx // its clock is read in the round trip that commits
	read := func(t *tx) error {
		records, done, t.clockless = nil, t, verb != "ListState"
		if exists, err := d.stateExists(t); err != nil || !exists {
			return err
		}
		t.askState(&records, keys, where, args)
		return nil
	}
	err := d.read(ctx, verb, read)
	if d.stateVanished(err) {
		err = d.read(ctx, verb, read)
	}
	if err != nil {
		return catalog.StatePage{}, err
	}
	return catalog.StatePage{Records: records, Now: done.now}, nil
}

// askState queues a query for so many keys, or for a standby.Listing.
func (t *tx) askState(records *[]catalog.StateRecord, keys int, where string, args []any) {
	query := "SELECT " + column.States + " FROM state WHERE " + where
	observed := t.digest != nil
	if observed {
		query = "(" + query + ") UNION ALL " + askLastDelete
		t.digest = nil // versions identify the commits, whatever the query
	}
	t.queue.Queue(query, args...).Query(func(rows pgx.Rows) error {
		var lastDelete catalog.StateRecord
		for rows.Next() {
			switch r, err := column.State(rows.Scan); {
			case err != nil:
				return err
			case r.Key == "":
				lastDelete = r
			default:
				*records = append(*records, r)
			}
		}
		if observed {
			t.seen.Records(*records, keys, lastDelete)
		}
		return rows.Err()
	})
}

// UpdateState implements catalog.StateStore.
func (d *DB) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	if err := catalog.ValidateStateChanges(changes); err != nil {
		return nil, err
	}
	// One order for all transactions avoids deadlocks.
	sorted := slices.SortedFunc(slices.Values(changes), func(a, b catalog.StateChange) int { return strings.Compare(a.Key, b.Key) })
	out := make([]catalog.StateRecord, len(changes))
	var commit catalog.StateRecord
	update := func() error {
		if err := d.ensureState(ctx); err != nil {
			return err
		}
		if len(changes) == 1 && changes[0].Expect > 0 && !changes[0].Delete {
			if swapped, err := d.swapState(ctx, changes[0], &out[0]); swapped || err != nil {
				commit = out[0]
				return err
			}
		}
		return d.write(ctx, "UpdateState", func(t *tx) error {
			version, err := t.updateState(sorted)
			commit = catalog.StateRecord{Version: version, Updated: t.now}
			for i, c := range changes {
				out[i] = catalog.StateResult(c, version, t.now)
			}
			return err
		})
	}
	err := update()
	if d.stateVanished(err) {
		err = update()
	}
	if err != nil {
		return nil, err
	}
	d.reads.Wrote(commit)
	return out, nil
}

// swapState replaces one record in a single statement, if it has the expected version.
func (d *DB) swapState(ctx context.Context, c catalog.StateChange, out *catalog.StateRecord) (swapped bool, err error) {
	var version, updated int64
	err = d.write(ctx, "UpdateState", func(t *tx) error {
		swapped, t.clockless = false, true
		var now *int64
		if t.clock != nil {
			now = new(int64)
			*now = column.Nanos(t.clock())
		}
		t.askOne(`UPDATE state SET value = $2::bytea, version = nextval('marker_version'),
 updated = coalesce($4::int8, (extract(epoch FROM clock_timestamp()) * 1000000)::int8 * 1000)
 WHERE key = $1::bytea AND version = $3::int8 RETURNING version, updated`, []any{[]byte(c.Key), c.Value, c.Expect, now}, &swapped, &version, &updated)
		return nil
	})
	*out = catalog.StateResult(c, version, column.At(updated))
	return swapped, err
}

// updateState locks the rows that exist. A concurrent insert of a missing key violates the
// primary key, and the transaction is then run again.
func (t *tx) updateState(changes []catalog.StateChange) (version int64, err error) {
	keys, stored, highest := make([][]byte, len(changes)), map[string]int64{}, int64(0)
	for i, c := range changes {
		keys[i] = []byte(c.Key)
	}
	t.ask("SELECT key, version FROM state WHERE key = ANY($1::bytea[]) ORDER BY key FOR UPDATE", func(scan column.Scan) error {
		var key []byte
		var v int64
		err := scan(&key, &v)
		stored[string(key)], highest = v, max(highest, v)
		return err
	}, keys)
	// Every role that writes already has the right to use this sequence.
	if _, err := t.one("SELECT nextval('marker_version')", nil, &version); err != nil {
		return 0, err
	}
	if highest >= version { // the catalog moved while this process ran
		if err := t.raiseSequences(true, 0); err != nil {
			return 0, err
		}
		if _, err := t.one("SELECT nextval('marker_version')", nil, &version); err != nil {
			return 0, err
		}
	}
	return version, t.writeState(changes, stored, version)
}

// writeState applies sorted changes with at most four statements.
func (t *tx) writeState(changes []catalog.StateChange, stored map[string]int64, version int64) error {
	var inserted, insertedValues, updated, updatedValues, deleted [][]byte
	for _, c := range changes {
		if err := catalog.CompareStateVersion(c, stored[c.Key]); err != nil {
			return err
		}
		if stored[c.Key] == 0 { // also before a delete, to lock the missing key
			inserted, insertedValues = append(inserted, []byte(c.Key)), append(insertedValues, c.Value)
		}
		if c.Delete {
			deleted = append(deleted, []byte(c.Key))
		} else if stored[c.Key] != 0 {
			updated, updatedValues = append(updated, []byte(c.Key)), append(updatedValues, c.Value)
		}
	}
	const given = " FROM unnest($1::bytea[], $2::bytea[]) j(key, value)"
	if len(inserted) > 0 {
		t.exec("INSERT INTO state SELECT j.key, j.value, $3::int8, $4::int8"+given, inserted, insertedValues, version, column.Nanos(t.now))
	}
	if len(updated) > 0 {
		t.exec("UPDATE state s SET value = j.value, version = $3::int8, updated = $4::int8"+given+" WHERE s.key = j.key", updated, updatedValues, version, column.Nanos(t.now))
	}
	if len(deleted) > 0 {
		t.exec("DELETE FROM state WHERE key = ANY($1::bytea[])", deleted)
	}
	existed := func(key []byte) bool { return stored[string(key)] != 0 }
	if serverOf(t.c).synchronous && slices.ContainsFunc(deleted, existed) {
		t.exec(setLastDelete, version, column.Nanos(t.now)) // last, because all deletes share this row's lock
	}
	return nil
}

// Journal implements catalog.StateStore. Only a wrapper has one.
func (*DB) Journal() catalog.Journal { return nil }

// Monitor implements catalog.Catalog.
func (*DB) Monitor() catalog.Monitor { return nil }
