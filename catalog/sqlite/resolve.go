package sqlite

import (
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

func (t *tx) FinishSlots(c segment.Chain, markers []catalog.MarkerRef, ids []segment.ID) (finished int, bytes int64, err error) {
	rows := make([]settledArg, len(markers))
	for i, m := range markers {
		rows[i] = settledArg{m.ID, int64(ids[i]), m.Version}
	}
	done, bytes, err := t.settled(c, rows)
	if err != nil {
		return 0, 0, err
	}
	return len(done), bytes, t.settleDone(c, rows, done)
}

// settledArg is a settle marker with its slot's position.
type settledArg struct {
	ID      string
	Slot    int64
	Version int64
}

// settled picks those whose marker stands at its version, whose slot owes (a void
// one's parked marker never goes this way), and that no ref names.
func (t *tx) settled(c segment.Chain, rows []settledArg) (done []settledArg, bytes int64, err error) {
	set, err := column.JSON(rows)
	if err != nil {
		return nil, 0, err
	}
	err = t.query(`SELECT j.value ->> 'ID', s.id, s.bytes FROM json_each(?) j
 CROSS JOIN slot s ON s.epoch = ? AND s.shard = ? AND s.id = j.value ->> 'Slot'
 CROSS JOIN marker m ON m.duty = 'settle' AND m.id = j.value ->> 'ID' AND m.version = j.value ->> 'Version'
 WHERE s.owed = 1 AND NOT EXISTS (SELECT 1 FROM object o JOIN ref r ON r.object = o.id WHERE o.key = s.key)`, func(scan column.Scan) error {
		var a settledArg
		var n int64
		err := scan(&a.ID, &a.Slot, &n)
		done, bytes = append(done, a), bytes+n
		return err
	}, set, c.Epoch, c.Shard)
	return done, bytes, err
}

// settleDone deletes the markers of done, and gives the leases of the others back
// where they were armed meanwhile.
func (t *tx) settleDone(c segment.Chain, all, done []settledArg) error {
	gone, err := column.JSON(done)
	if err != nil || len(done) == 0 && len(all) == 0 {
		return err
	}
	if len(done) > 0 {
		if err := t.exec("DELETE FROM marker WHERE duty = 'settle' AND id IN (SELECT j.value ->> 'ID' FROM json_each(?) j)", gone); err != nil {
			return err
		}
		if err := t.exec("UPDATE slot SET owed = 0 WHERE epoch = ? AND shard = ? AND id IN (SELECT j.value ->> 'Slot' FROM json_each(?) j)", c.Epoch, c.Shard, gone); err != nil {
			return err
		}
	}
	set, err := column.JSON(all)
	if err != nil {
		return err
	}
	return t.exec(`UPDATE marker SET lease_owner = '', lease_end = 0
 WHERE duty = 'settle' AND id IN (SELECT j.value ->> 'ID' FROM json_each(?) j) AND lease_version <> version`, set)
}
