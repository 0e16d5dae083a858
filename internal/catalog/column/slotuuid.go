package column

import (
	"encoding/binary"
	"fmt"

	"github.com/strandline/strandline/catalog"
)

// SlotUUID is the value of the column slot.uuid. SlotRow.Uncounted follows the UUID unless it is zero,
// which it always is below the format level of 0.5.0. Released catalogs thus need no new column.
func SlotUUID(s *catalog.SlotRow) []byte {
	id := s.UUID
	if s.Uncounted == 0 {
		return id[:]
	}
	return binary.LittleEndian.AppendUint64(id[:], s.Uncounted)
}

func readSlotUUID(s *catalog.SlotRow, value []byte) error {
	switch len(value) {
	case len(s.UUID):
	case len(s.UUID) + 8:
		s.Uncounted = binary.LittleEndian.Uint64(value[len(s.UUID):])
	default:
		return fmt.Errorf("%w: slot %d of chain %s has a UUID of %d bytes", catalog.ErrCorrupt, s.ID, s.Chain, len(value))
	}
	copy(s.UUID[:], value)
	return nil
}
