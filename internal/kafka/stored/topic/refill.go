package topic

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// If a partition loses its last rows during an import, its end moves back, and the importer copies
// them again. Consumers may have seen those offsets, so no other record may get them.

// AwaitsRefill reports whether the next offset may be that of a lost row, which only an importer may use.
func (e End) AwaitsRefill() bool { return e.Next < e.RefillTo }

// Following returns e with what it inherits from an earlier end of its partition.
func (e End) Following(earlier End) End {
	e.Skipped = earlier.Skipped
	if e.Next < earlier.RefillTo {
		e.RefillTo = earlier.RefillTo
	}
	if e.Next < earlier.LostTo {
		e.LostTo = earlier.LostTo
	}
	return e
}

// closeRefill stops waiting for an import that has ended. After an abandoned one, the remaining
// offsets stay lost, and reading them fails. A finished one has copied every record, except those
// that were lost after the importer's last look at the partition.
func (e End) closeRefill(ctx context.Context, state catalog.StateStore, name string) (End, error) {
	if !e.AwaitsRefill() {
		return e, nil
	}
	var t importRecord
	if _, err := statetable.Load(ctx, state, TopicKeys+name, &t); err != nil || t.Import.Phase == importwire.Copying {
		return e, err
	}
	if t.Import.Phase == importwire.Abandoned {
		e.Next, e.Imported = e.RefillTo, false
	} else if e.Next < e.LostTo {
		e.Next, e.Imported = e.LostTo, false
	}
	e.RefillTo, e.LostTo = 0, 0
	return e, nil
}
