package absorb

import (
	"errors"
	"testing"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
)

func TestValidSlotWithRowsIsNeverVoided(t *testing.T) {
	w := newWorld(t, nil)
	w.put(w.makeSlot(1))
	w.prev = uuid.Nil // its writer had voided the first slot
	w.put(w.makeSlot(1, "a"))
	if done, err := w.all(w.who); !errors.Is(err, catalog.ErrRolledBack) || done.Voided != 0 {
		t.Errorf("%+v, %v", done, err)
	}
}

func TestSlotOnlyInAReplicaContinuesTheChain(t *testing.T) {
	w := newWorld(t, nil)
	w.put(w.makeSlot(1, "a"))
	w.b.Set = objstore.Set{newStore(t, memstore.New(memstore.Options{})), w.b.Set.First()}
	if done, err := w.all(w.who); err != nil || done.Absorbed != 1 {
		t.Errorf("%+v, %v", done, err)
	}
}
