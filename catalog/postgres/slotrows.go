package postgres

import (
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
)

// forgetSlots queues the end of the slot rows that nobody needs any more.
func (t *tx) forgetSlots(row *catalog.ChainRow) {
	t.exec("DELETE FROM slot WHERE epoch = $1::int8 AND shard = $2::int8 AND id < $3 AND "+column.NotKept("slot.key"), int64(row.Epoch), int64(row.Shard), int64(catalog.ForgottenSlots(row)))
}

// mergeSlots keeps few of the rows of slots that were trimmed from `from` on, where no
// policy plans with them; it begins with the last that stands before.
func (t *tx) mergeSlots(row *catalog.ChainRow, from segment.ID) error {
	from = max(from, 1) - 1 // an earlier trim left it unmerged if it was the chain's last
	end := catalog.TrimmedRows(row)
	var rows, trimmed []catalog.SlotRow
	t.askSlots(&rows, "s.id < $3 ORDER BY s.id DESC LIMIT 1", row.Chain, int64(min(from, end)))
	t.askSlots(&trimmed, "s.id >= $3 AND s.id < $4 ORDER BY s.id", row.Chain, int64(from), int64(end))
	var kept []segment.ID
	t.ask(column.KeptQuery, column.ScanKept(&kept), column.KeptArgs(row.Chain)...)
	if err := t.flush(); err != nil || len(trimmed) == 0 {
		return err
	}
	rows = append(rows, trimmed...)
	begin := int64(rows[0].ID)
	stand := lostrows.MergeAround(rows, kept)
	n := len(stand)
	ids, firsts, bytes, sealed := make([]int64, n), make([]int64, n), make([]int64, n), make([]int64, n)
	uuids := make([][]byte, n)
	for i, s := range stand {
		uuids[i] = column.SlotUUID(&s)
		ids[i], firsts[i], bytes[i], sealed[i] = int64(s.ID), int64(s.First), s.Bytes, column.Nanos(s.Sealed)
	}
	t.exec("DELETE FROM slot WHERE epoch = $1::int8 AND shard = $2::int8 AND id >= $3 AND id < $4 AND id <> ALL($5::int8[])",
		int64(row.Epoch), int64(row.Shard), begin, int64(end), ids)
	t.exec(`UPDATE slot SET first = n.first, bytes = n.bytes, sealed = n.sealed, uuid = n.uuid
 FROM unnest($3::int8[], $4::int8[], $5::int8[], $6::int8[], $7::bytea[]) n(id, first, bytes, sealed, uuid)
 WHERE slot.epoch = $1::int8 AND slot.shard = $2::int8 AND slot.id = n.id`, int64(row.Epoch), int64(row.Shard), ids, firsts, bytes, sealed, uuids)
	return nil
}
