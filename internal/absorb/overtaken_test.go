package absorb

import (
	"testing"

	"github.com/google/uuid"
)

func TestOnlyAnOwnerDecidesAnOvertakenFence(t *testing.T) {
	w := newWorld(t, nil)
	w.put(w.makeSlot(1, "a"))
	first := w.who.Owner
	taker := w.acquire(uuid.New())
	owner := w.acquire(first) // before the taker's fence arrives
	w.fences = true
	w.put(w.makeSlot(taker.Term))
	if done, err := w.all(Caller{}); err != nil || done != (Report{Absorbed: 1}) {
		t.Errorf("an auditor: %+v, %v; want only the first slot", done, err)
	}
	if done, err := w.all(owner); err != nil || done != (Report{Absorbed: 1}) {
		t.Errorf("the owner: %+v, %v", done, err)
	}
}
