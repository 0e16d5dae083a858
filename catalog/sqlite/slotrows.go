package sqlite

import (
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

func scanSlot(scan column.Scan) (catalog.SlotRow, error) { return column.Slot(scan) }

const selectSlots = "SELECT " + column.Slots + " FROM slot s WHERE epoch = ? AND shard = ? "

func (t *tx) Slots(c segment.Chain, from, to segment.ID, limit int) ([]catalog.SlotRow, error) {
	return all(t, scanSlot, selectSlots+"AND id >= ? AND id < ? ORDER BY id LIMIT ?", c.Epoch, c.Shard, int64(from), int64(to), limit)
}

func (t *tx) SlotBefore(c segment.Chain, id segment.ID) (*catalog.SlotRow, error) {
	return first(t, scanSlot, selectSlots+"AND id < ? ORDER BY id DESC LIMIT 1", c.Epoch, c.Shard, int64(id))
}

func (t *tx) SlotsNewestFirst(c segment.Chain, from segment.ID, visit func(*catalog.SlotRow) bool) error {
	decode := func(scan column.Scan) (s catalog.SlotRow, err error) {
		err = scan(&s.ID, &s.Next, &s.Bytes, &s.Void)
		return s, err
	}
	return each(t, decode, visit, "SELECT id, next, bytes, void FROM slot WHERE epoch = ? AND shard = ? AND id >= ? ORDER BY id DESC", c.Epoch, c.Shard, int64(from))
}

func (t *tx) DuePendingSlots(c segment.Chain, visit func(*catalog.StandingSlot) bool) error {
	return each(t, column.StandingSlot, visit, "SELECT "+column.StandingSlots+` FROM slot s CROSS JOIN marker m ON m.duty = 'settle' AND m.id = printf('%08x.%08x.%016x', s.epoch, s.shard, s.id)
 WHERE s.epoch = ? AND s.shard = ? AND s.owed = 1 AND m.due <= ? ORDER BY s.id`, c.Epoch, c.Shard, column.Nanos(t.now))
}

func (t *tx) KeptSlots(c segment.Chain) (kept []segment.ID, err error) {
	err = t.query(strings.ReplaceAll(column.KeptQuery, "$", "?"), column.ScanKept(&kept), column.KeptArgs(c)...)
	return kept, err
}

func (t *tx) FirstNamedSlot(c segment.Chain, from, through segment.ID) (id segment.ID, err error) {
	_, err = t.one(`SELECT w.id FROM slot w CROSS JOIN object o ON o.key = w.key CROSS JOIN ref r ON r.object = o.id
 WHERE w.epoch = ? AND w.shard = ? AND w.id >= ? AND w.id <= ? AND `+column.NotKept("w.key")+` ORDER BY w.id LIMIT 1`,
		[]any{c.Epoch, c.Shard, int64(from), int64(through)}, &id)
	return id, err
}

func (t *tx) FirstSlotWithMarker(c segment.Chain) (segment.ID, error) {
	prefix := catalog.ChainID(c)
	marker, err := first(t, scanString, "SELECT id FROM marker m WHERE duty = 'settle' AND id > ? AND id < ? AND "+column.NotKept(column.SettleKey)+" ORDER BY id LIMIT 1", prefix+".", prefix+"/")
	if err != nil {
		return 0, err
	}
	if marker == nil {
		return 0, nil
	}
	_, id, err := catalog.ParseSettleID(*marker)
	return id, err
}

func (t *tx) FirstPendingSealed(c segment.Chain) (time.Time, error) {
	var sealed int64
	_, err := t.one("SELECT sealed FROM slot WHERE epoch = ? AND shard = ? AND owed = 1 AND "+column.NotKept("slot.key")+" ORDER BY id LIMIT 1", []any{c.Epoch, c.Shard}, &sealed)
	return column.At(sealed), err
}

func (t *tx) InsertSlot(s *catalog.SlotRow, key string, owed bool) error {
	return t.exec("INSERT INTO slot VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
		s.Epoch, s.Shard, int64(s.ID), int64(s.First), int64(s.Next), s.Bytes, column.SlotUUID(s), s.Prev[:], int64(s.Digest), int64(s.Term),
		column.Nanos(s.Sealed), s.Closed, s.Void, key, owed)
}

func (t *tx) DeleteSlotsBefore(c segment.Chain, end segment.ID) error {
	return t.exec("DELETE FROM slot WHERE epoch = ? AND shard = ? AND id < ? AND "+column.NotKept("slot.key"), c.Epoch, c.Shard, int64(end))
}

func (t *tx) MergeSlots(c segment.Chain, from, to segment.ID, merged []catalog.SlotRow) error {
	ids := make([]segment.ID, len(merged))
	for i, s := range merged {
		ids[i] = s.ID
	}
	set, err := column.JSON(ids)
	if err != nil {
		return err
	}
	if err := t.exec(`DELETE FROM slot WHERE epoch = ?1 AND shard = ?2 AND id >= ?3 AND id < ?4
 AND id NOT IN (SELECT value FROM json_each(?5))`, c.Epoch, c.Shard, int64(from), int64(to), set); err != nil {
		return err
	}
	for _, s := range merged { // about one per full-size segment
		if err := t.exec("UPDATE slot SET first = ?, bytes = ?, sealed = ?, uuid = ? WHERE epoch = ? AND shard = ? AND id = ?",
			int64(s.First), s.Bytes, column.Nanos(s.Sealed), column.SlotUUID(&s), c.Epoch, c.Shard, int64(s.ID)); err != nil {
			return err
		}
	}
	return nil
}
