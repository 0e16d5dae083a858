package sqlite

import (
	"context"
	"encoding/json"
	"math/bits"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
)

// The first update creates the state table. The schema version does not change, because builds
// that do not know the table would refuse the catalog.
const stateTable = "CREATE TABLE IF NOT EXISTS state (key BLOB PRIMARY KEY, value BLOB, version INTEGER NOT NULL, updated INTEGER NOT NULL) WITHOUT ROWID"

// GetState implements catalog.StateStore.
func (d *DB) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	page, err := d.stateRange(ctx, "GetState", key, key, 1)
	return catalog.OneState(key, page, err)
}

// keysPerQuery is far below SQLite's limit on parameters.
const keysPerQuery = 500

// GetStates returns the records that exist, by key, from one snapshot.
func (d *DB) GetStates(ctx context.Context, keys []string) (found map[string]catalog.StateRecord, err error) {
	err = d.read(ctx, "GetStates", func(t *tx) error {
		found = map[string]catalog.StateRecord{}
		if exists, err := t.one("SELECT value FROM counter WHERE name = 'state'", nil, new(int64)); !exists {
			return err
		}
		for part := range slices.Chunk(keys, keysPerQuery) {
			if err := t.readStates(part, found); err != nil {
				return err
			}
		}
		return nil
	})
	return found, err
}

func (t *tx) readStates(keys []string, into map[string]catalog.StateRecord) error {
	// The padding is NULL. It keeps the number of distinct statements small.
	args := make([]any, 1<<bits.Len(uint(len(keys)-1)))
	for i, key := range keys {
		args[i] = []byte(key)
	}
	return t.query("SELECT "+column.States+" FROM state WHERE key IN (?"+strings.Repeat(", ?", len(args)-1)+")", func(scan column.Scan) error {
		r, err := column.State(scan)
		into[r.Key] = r
		return err
	}, args...)
}

// ListState implements catalog.StateStore.
func (d *DB) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	first, last := catalog.StateRange(prefix, after)
	return d.stateRange(ctx, "ListState", first, last, limit)
}

// NamedStates returns, by key, the records whose key continues after the prefix with OWNER/NAME or
// OWNER/NAME#PAGE, for any owner and one of the names. It makes one query.
func (d *DB) NamedStates(ctx context.Context, prefix string, names []string) (found []catalog.StateRecord, err error) {
	const query = "SELECT " + column.States + ` FROM (SELECT *, CAST(substr(key, ?) AS TEXT) || '#' AS rest FROM state WHERE key BETWEEN ? AND ?)
 WHERE substr(rest, instr(rest, '/') + 1, instr(rest, '#') - instr(rest, '/') - 1) IN (SELECT atom FROM json_each(?)) ORDER BY key`
	first, last := catalog.StateRange(prefix, "")
	list, _ := json.Marshal(names) // strings cannot fail to encode
	err = d.read(ctx, "NamedStates", func(t *tx) error {
		found = nil
		if exists, err := t.one("SELECT value FROM counter WHERE name = 'state'", nil, new(int64)); !exists {
			return err
		}
		return t.query(query, func(scan column.Scan) error {
			r, err := column.State(scan)
			found = append(found, r)
			return err
		}, len(prefix)+1, []byte(first), []byte(last), string(list))
	})
	return found, err
}

// HasStateTable implements catalog.Catalog.
func (d *DB) HasStateTable() bool { return d.hasState.Load() }

// stateRange finds no records if the table is missing.
func (d *DB) stateRange(ctx context.Context, verb, first, last string, limit int) (page catalog.StatePage, err error) {
	err = d.read(ctx, verb, func(t *tx) error {
		var records []catalog.StateRecord
		// The counter is created in the same transaction as the table.
		exists, err := t.one("SELECT value FROM counter WHERE name = 'state'", nil, new(int64))
		if err != nil {
			return err
		}
		d.hasState.Store(exists)
		if exists {
			err = t.query("SELECT "+column.States+" FROM state WHERE key BETWEEN ? AND ? ORDER BY key LIMIT ?", func(scan column.Scan) error {
				r, err := column.State(scan)
				records = append(records, r)
				return err
			}, []byte(first), []byte(last), catalog.StatePageSize(limit)+1)
		}
		page = catalog.NewStatePage(records, limit, t.now)
		return err
	})
	return page, err
}

// UpdateState implements catalog.StateStore.
func (d *DB) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	if err := catalog.ValidateStateChanges(changes); err != nil {
		return nil, err
	}
	out := make([]catalog.StateRecord, len(changes))
	err := d.write(ctx, "UpdateState", func(t *tx) error {
		version, err := t.nextStateVersion(changes)
		if err != nil {
			return err
		}
		for i, c := range changes {
			if out[i] = catalog.StateResult(c, version, t.now); c.Delete {
				err = t.exec("DELETE FROM state WHERE key = ?", []byte(c.Key))
			} else {
				err = t.exec("INSERT OR REPLACE INTO state VALUES (?, ?, ?, ?)", []byte(c.Key), c.Value, version, column.Nanos(t.now))
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// nextStateVersion checks the expected versions and allocates the version of the batch.
func (t *tx) nextStateVersion(changes []catalog.StateChange) (int64, error) {
	var last int64
	exists, err := t.one("SELECT value FROM counter WHERE name = 'state'", nil, &last)
	if err == nil && !exists {
		err = t.exec(stateTable)
	}
	if err != nil {
		return 0, err
	}
	for _, c := range changes {
		var stored int64
		if _, err := t.one("SELECT version FROM state WHERE key = ?", []any{[]byte(c.Key)}, &stored); err != nil {
			return 0, err
		}
		if err := catalog.CompareStateVersion(c, stored); err != nil {
			return 0, err
		}
	}
	return last + 1, t.exec("INSERT OR REPLACE INTO counter VALUES ('state', ?)", last+1)
}

// Journal implements catalog.StateStore. Only a wrapper has one.
func (*DB) Journal() catalog.Journal { return nil }

// Monitor implements catalog.Catalog.
func (*DB) Monitor() catalog.Monitor { return nil }
