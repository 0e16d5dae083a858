package column

import (
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
)

// NotKept is the SQL condition that a slot has no trim-check of its own; see package lostrows.
// key is an expression for the slot's key.
func NotKept(key string) string {
	return "NOT EXISTS (SELECT 1 FROM marker k WHERE k.duty = 'trim-check' AND k.id = " + key + ")"
}

// SettleKey is the key of the slot whose settle marker is m.
const SettleKey = "('" + segment.SegPrefix + "' || m.id)"

// KeptQuery selects a chain's kept slots. Its arguments are KeptArgs, and ScanKept reads its rows.
const KeptQuery = "SELECT id FROM marker WHERE duty = 'trim-check' AND id > $1 AND id < $2 ORDER BY id"

// KeptArgs returns the bounds of a chain's slot keys, which end in hexadecimal digits.
func KeptArgs(c segment.Chain) []any {
	return []any{segment.SlotPrefix(c), segment.SlotPrefix(c) + "g"}
}

// ScanKept returns a function that appends one row of KeptQuery.
func ScanKept(kept *[]segment.ID) func(Scan) error {
	return func(scan Scan) error {
		var id string
		if err := scan(&id); err != nil {
			return err
		}
		if slot, ok := lostrows.KeptBy(catalog.DutyTrimCheck, id); ok {
			*kept = append(*kept, slot.ID)
		}
		return nil
	}
}
