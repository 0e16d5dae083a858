package sqlite

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
)

// lastStreamID includes forgotten streams, whose ids may still be in markers.
const lastStreamID = "SELECT max(coalesce((SELECT max(id) FROM stream), 0), coalesce((SELECT value FROM counter WHERE name = 'stream'), 0))"

// ForgetStreams implements catalog.Forgetter.
func (d *DB) ForgetStreams(ctx context.Context, b catalog.ForgetBatch) (removed int, err error) {
	err = d.write(ctx, "ForgetStreams", func(t *tx) error {
		removed = 0
		if err := t.excludeOlder(b); err != nil {
			return err
		}
		if err := t.exec("INSERT OR REPLACE INTO counter VALUES ('stream', (" + lastStreamID + "))"); err != nil {
			return err
		}
		for i := range b.Streams {
			s := &b.Streams[i]
			n, err := t.execN(`DELETE FROM stream WHERE id = ?1 AND name = ?2 AND last_epoch = ?3 AND last_seq = ?4 AND live_epoch = ?5 AND live_seq = ?6
 AND NOT EXISTS (SELECT 1 FROM ref WHERE stream = ?1) AND NOT EXISTS (SELECT 1 FROM marker m WHERE m.duty = ?7 AND m.id = ?8)`,
				s.ID, s.Name, int64(s.Last.Epoch), int64(s.Last.Seq), int64(s.LiveFrom.Epoch), int64(s.LiveFrom.Seq),
				string(catalog.DutyTeardown), catalog.StreamID(s.ID))
			if err != nil {
				return err
			}
			removed += int(n)
		}
		for _, key := range b.Burned {
			burned, err := t.one("SELECT 1 FROM intent WHERE key = ? AND state = ?", []any{key, string(catalog.IntentBurned)}, new(int64))
			if burned {
				err = t.DeleteIntent(key)
			}
			if err != nil {
				return err
			}
		}
		for _, e := range b.Events {
			if err := t.exec("UPDATE audit SET subject = ?, detail = ? WHERE seq = ?", e.Subject, e.Detail, e.Seq); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	return removed, nil
}

// excludeOlder cannot see older processes. Their next transaction fails.
func (t *tx) excludeOlder(b catalog.ForgetBatch) error {
	var want int
	switch {
	case b.Exclude07:
		want = after07Version
	case b.Exclude06:
		want = after06Version
	default:
		return nil
	}
	var version int
	if _, err := t.one("PRAGMA user_version", nil, &version); err != nil || version >= want {
		return err
	}
	return t.exec(fmt.Sprint("PRAGMA user_version = ", want))
}
