package catalog

import (
	"fmt"

	"github.com/strandline/strandline/segment"
)

// StreamCut is one trim or delete in a batch.
type StreamCut struct {
	Name string
	// Below is the first position to keep. Delete ignores it and deletes all rows.
	Below  segment.Pos
	Delete bool
	// AckedIn, if set, is a chain whose consumers must all have acknowledged the rows before
	// Below. Otherwise the batch fails with ErrConflict ("consumer") and changes nothing.
	AckedIn segment.Chain
	// Through, if set, is the last row that Delete may remove. A stream that has later rows is
	// trimmed instead.
	Through segment.Pos
}

func (c StreamCut) waitsForConsumers() bool { return c.AckedIn != segment.Chain{} }

// CheckCutConsumers enforces StreamCut.AckedIn. The rows that lock returns must stay unchanged
// until the cuts are committed.
func CheckCutConsumers(cuts []StreamCut, lock func(segment.Chain) (ChainRow, error)) error {
	slowest := map[segment.Chain]Slowest{}
	for _, cut := range cuts {
		if !cut.waitsForConsumers() {
			continue
		}
		k, locked := slowest[cut.AckedIn]
		if !locked {
			row, err := lock(cut.AckedIn)
			if err != nil {
				return err
			}
			k = SlowestCursor(row.Consumers)
			slowest[cut.AckedIn] = k
		}
		if unread := (segment.Pos{Epoch: cut.AckedIn.Epoch, Seq: k.Seq + 1}); k.OK && unread.Less(cut.Below) {
			return Conflict("TrimStreams", "consumer", fmt.Sprintf("none with unread rows before %s", cut.Below), k.Seq)
		}
	}
	return nil
}
