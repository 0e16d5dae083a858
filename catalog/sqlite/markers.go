package sqlite

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

// Marker reads one, nil if none stands, and when it was confirmed.
func (t *tx) Marker(d catalog.Duty, id string) (m *catalog.Marker, confirmed time.Time, err error) {
	err = t.query("SELECT "+column.Markers+" FROM marker WHERE duty = ? AND id = ?", func(scan column.Scan) error {
		var ns int64
		r, err := column.Marker(scan, &ns)
		m, confirmed = &r, column.At(ns)
		return err
	}, string(d), id)
	return m, confirmed, err
}

// version is a fresh one: never used before, by any marker.
func (t *tx) version() (v int64, err error) {
	t.wrote = true
	_, err = t.one("UPDATE counter SET value = value + 1 WHERE name = 'marker' RETURNING value", nil, &v)
	return v, err
}

// ArmAll arms many markers of one duty, in one statement. The trim-check's own
// clock is kept: an early run must not reset it. Any arm takes a confirmation back.
func (t *tx) ArmAll(d catalog.Duty, ms []catalog.Armed, in time.Duration) error {
	if len(ms) == 0 {
		return nil
	}
	v, err := t.version()
	if err != nil {
		return err
	}
	slices.SortFunc(ms, func(x, y catalog.Armed) int { return cmp.Compare(x.ID, y.ID) })
	rows := make([][2]string, len(ms))
	for i, m := range ms {
		rows[i] = [2]string{m.ID, string(m.Class)}
	}
	set, err := column.JSON(rows)
	if err != nil {
		return err
	}
	return t.exec(`INSERT INTO marker SELECT ?1, j.value ->> 0, ?2, ?3, j.value ->> 1, 0, '', 0, 0, 0, '' FROM json_each(?4) j WHERE true
 ON CONFLICT (duty, id) DO UPDATE SET version = excluded.version, confirmed_at = 0,
  due = CASE WHEN duty = 'trim-check' THEN due ELSE excluded.due END,
  last_error = CASE WHEN ?5 THEN '' ELSE last_error END,
  class = CASE WHEN excluded.class = '' THEN class ELSE excluded.class END`, string(d), v, column.Nanos(t.now.Add(in)), set, catalog.RearmClearsError(d, in))
}

func (t *tx) DueMarkers(d catalog.Duty, by time.Time, limit int) ([]catalog.Marker, error) {
	decode := func(scan column.Scan) (catalog.Marker, error) { return column.Marker(scan, new(int64)) }
	return all(t, decode, "SELECT "+column.Markers+" FROM marker WHERE duty = ? AND due <= ? AND lease_end <= ? ORDER BY due LIMIT ?",
		string(d), column.Nanos(by), column.Nanos(t.now), limit)
}

func (t *tx) LeaseMarkers(markers []catalog.Marker, owner string, end time.Time) error {
	rows := make([][2]string, len(markers))
	for i := range markers {
		rows[i] = [2]string{string(markers[i].Duty), markers[i].ID}
	}
	set, err := column.JSON(rows)
	if err != nil {
		return err
	}
	return t.exec(`UPDATE marker SET lease_owner = ?, lease_end = ?, lease_version = version
 WHERE (duty, id) IN (SELECT j.value ->> 0, j.value ->> 1 FROM json_each(?) j)`, owner, column.Nanos(end), set)
}

func (t *tx) Restart(m catalog.MarkerRef, in time.Duration, confirmed time.Time) (found bool, err error) {
	v, err := t.version()
	if err != nil {
		return false, err
	}
	n, err := t.execN(`UPDATE marker SET version = ?, confirmed_at = ?, due = ?, lease_owner = '', lease_end = 0, attempts = 0, last_error = ''
 WHERE duty = ? AND id = ? AND version = ?`, v, column.Nanos(confirmed), column.Nanos(t.now.Add(in)), string(m.Duty), m.ID, m.Version)
	return n > 0, err
}

func (t *tx) MakeSettlesDue(ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	set, err := column.JSON(ids)
	if err != nil {
		return err
	}
	v, err := t.version()
	if err != nil {
		return err
	}
	return t.exec("UPDATE marker SET version = ?, due = MIN(due, ?) WHERE duty = 'settle' AND id IN (SELECT value FROM json_each(?))", v, column.Nanos(t.now), set)
}

func (t *tx) PutLastError(d catalog.Duty, id, text string) error {
	return t.exec("UPDATE marker SET last_error = ? WHERE duty = ? AND id = ?", text, string(d), id)
}

func (t *tx) DeleteMarkers(duties []catalog.Duty, ids []string) error {
	dutySet, err := column.JSON(duties)
	if err != nil {
		return err
	}
	idSet, err := column.JSON(ids)
	if err != nil {
		return err
	}
	return t.exec("DELETE FROM marker WHERE duty IN (SELECT value FROM json_each(?)) AND id IN (SELECT value FROM json_each(?))", dutySet, idSet)
}

func (t *tx) DeleteVoidMarker(c segment.Chain, id segment.ID) (found bool, err error) {
	n, err := t.execN(`DELETE FROM marker WHERE duty = 'settle' AND id = ?
 AND EXISTS (SELECT 1 FROM slot WHERE epoch = ? AND shard = ? AND id = ? AND void = 1)`, catalog.SettleID(c, id), c.Epoch, c.Shard, int64(id))
	return n > 0, err
}

func (t *tx) Resolve(m catalog.MarkerRef) error {
	n, err := t.execN("DELETE FROM marker WHERE duty = ? AND id = ? AND version = ?", string(m.Duty), m.ID, m.Version)
	if err != nil || n == 1 {
		return err
	}
	return t.unlease(m, true)
}

// unlease ends the lease that was taken at a version which is no more.
// If that run succeeded, the failures before it are cleared.
func (t *tx) unlease(m catalog.MarkerRef, succeeded bool) error {
	return t.exec(`UPDATE marker SET lease_owner = '', lease_end = 0,
 attempts = CASE WHEN ?4 THEN 0 ELSE attempts END, last_error = CASE WHEN ?4 THEN '' ELSE last_error END
 WHERE duty = ?1 AND id = ?2 AND lease_version = ?3 AND version <> ?3`,
		string(m.Duty), m.ID, m.Version, succeeded)
}

func (t *tx) Postpone(m catalog.MarkerRef, in time.Duration, cause string) error {
	n, err := t.execN(`UPDATE marker SET due = ?, lease_owner = '', lease_end = 0,
 attempts = CASE WHEN ?2 = '' THEN 0 ELSE attempts + 1 END, last_error = ?2 WHERE duty = ?3 AND id = ?4 AND version = ?5`,
		column.Nanos(t.now.Add(in)), cause, string(m.Duty), m.ID, m.Version)
	if err != nil || n == 1 {
		return err
	}
	return t.unlease(m, cause == "")
}

// NextDue is when TakeDue will next find something: a leased marker counts from its
// lease's end on.
func (d *DB) NextDue(ctx context.Context, duties []catalog.Duty) (due time.Time, ok bool, err error) {
	err = d.read(ctx, "NextDue", func(t *tx) error {
		for _, duty := range duties {
			next, found, err := t.nextDue(duty)
			if err != nil {
				return err
			}
			if found && (!ok || next.Before(due)) {
				due, ok = next, true
			}
		}
		return nil
	})
	return due, ok, err
}

func (t *tx) nextDue(duty catalog.Duty) (time.Time, bool, error) {
	var free, leased int64
	foundFree, err := t.one("SELECT due FROM marker WHERE duty = ? AND lease_end <= ? ORDER BY due LIMIT 1", []any{string(duty), column.Nanos(t.now)}, &free)
	if err != nil {
		return time.Time{}, false, err
	}
	bound := free
	if !foundFree {
		bound = 1<<63 - 1
	}
	foundLeased, err := t.one("SELECT MAX(due, lease_end) AS at FROM marker WHERE duty = ? AND due < ? AND lease_end > ? ORDER BY at LIMIT 1",
		[]any{string(duty), bound, column.Nanos(t.now)}, &leased)
	if err != nil {
		return time.Time{}, false, err
	}
	if foundLeased && leased < bound {
		return column.At(leased), true, nil
	}
	return column.At(free), foundFree, nil
}

// Leased says whether the holder has the lease of its duty, or of that marker.
func (t *tx) Leased(h catalog.Holder) (bool, error) {
	var n int
	_, err := t.one(`SELECT (SELECT COUNT(*) FROM lease WHERE duty = ?1 AND id = ?2 AND owner = ?3 AND lease_end > ?4)
 + (SELECT COUNT(*) FROM marker WHERE duty = ?1 AND id = ?2 AND lease_owner = ?3 AND lease_end > ?4)`,
		[]any{string(h.Duty), h.ID, h.Owner, column.Nanos(t.now)}, &n)
	return n > 0, err
}

// LeaseDuty takes or renews the one lease of a duty on a chain.
func (d *DB) LeaseDuty(ctx context.Context, h catalog.Holder, lease time.Duration) error {
	if h.Duty == "" || h.ID == "" || h.Owner == "" || lease <= 0 {
		return catalog.Invalid("LeaseDuty", "duty %q, id %q, owner %q, lease %v", string(h.Duty), h.ID, h.Owner, lease)
	}
	return d.write(ctx, "LeaseDuty", func(t *tx) error {
		n, err := t.execN(`INSERT INTO lease VALUES (?1, ?2, ?3, ?4)
 ON CONFLICT (duty, id) DO UPDATE SET owner = excluded.owner, lease_end = excluded.lease_end WHERE owner = ?3 OR lease_end <= ?5`,
			string(h.Duty), h.ID, h.Owner, column.Nanos(t.now.Add(lease)), column.Nanos(t.now))
		if err != nil || n == 1 {
			return err
		}
		var owner string
		var end int64
		if _, err := t.one("SELECT owner, lease_end FROM lease WHERE duty = ? AND id = ?", []any{string(h.Duty), h.ID}, &owner, &end); err != nil {
			return err
		}
		return catalog.Conflict("LeaseDuty", "lease of "+catalog.Serves(h), "free, or expired", fmt.Sprintf("%s until %s", owner, column.At(end).Format(time.RFC3339)))
	})
}

// ReleaseDuty ends the lease if it is the holder's.
func (d *DB) ReleaseDuty(ctx context.Context, h catalog.Holder) error {
	return d.write(ctx, "ReleaseDuty", func(t *tx) error {
		return t.exec("DELETE FROM lease WHERE duty = ? AND id = ? AND owner = ?", string(h.Duty), h.ID, h.Owner)
	})
}
