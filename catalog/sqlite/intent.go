package sqlite

import (
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
)

func (t *tx) Intent(key string) (*catalog.Intent, error) {
	return first(t, column.Intent, "SELECT "+column.Intents+" FROM intent WHERE key = ?", key)
}

func (t *tx) Intents(keys []string) ([]catalog.Intent, error) {
	set, err := column.JSON(keys)
	if err != nil {
		return nil, err
	}
	return all(t, column.Intent, "SELECT "+column.Intents+" FROM intent WHERE key IN (SELECT value FROM json_each(?))", set)
}

func (t *tx) PutIntent(in *catalog.Intent) error {
	uploads, err := column.Uploads(in.Uploads)
	if err != nil {
		return err
	}
	return t.exec("INSERT INTO intent VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT (key) DO UPDATE SET class = excluded.class, serves = excluded.serves, "+
		"nonce = excluded.nonce, uploads = excluded.uploads, announced = excluded.announced, deadline = excluded.deadline, state = excluded.state, changed = excluded.changed",
		in.Key, string(in.Class), in.Serves, in.Nonce, uploads, column.Nanos(in.Announced), column.Nanos(in.Deadline), string(in.State), column.Nanos(in.Changed))
}

func (t *tx) BurnIntents(keys []string) error {
	set, err := column.JSON(keys)
	if err != nil {
		return err
	}
	return t.exec("UPDATE intent SET state = 'burned', changed = ?, uploads = '[]' WHERE key IN (SELECT value FROM json_each(?))", column.Nanos(t.now), set)
}

func (t *tx) DeleteIntent(key string) error {
	if err := t.exec("DELETE FROM intent WHERE key = ?", key); err != nil {
		return err
	}
	return t.exec("DELETE FROM marker WHERE duty = ? AND id = ?", string(catalog.DutyOrphan), key)
}
