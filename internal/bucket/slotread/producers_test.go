package slotread

import (
	"fmt"
	"testing"

	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/segment"
)

// TestSlotProducersAreBounded: a slot may have any number of producers; those used last
// are kept, whatever order its frames come in.
func TestSlotProducersAreBounded(t *testing.T) {
	const n = 5 * segment.MaxProducers
	p := slotProducers{last: make(map[string]producerAt)}
	p.start = []segment.Producer{{ID: "before", First: 1, Last: 1}}
	for i := range uint32(n) {
		ordinal := i*7919%n + 1 // a permutation: 7919 is prime
		id := fmt.Sprint("p", ordinal/2)
		p.add(producerAt{segment.Producer{ID: id, Sequence: uint64(ordinal), First: 1, Last: 1}, ordinal})
		if len(p.last) > 4*segment.MaxProducers {
			t.Fatalf("%d are held", len(p.last))
		}
	}
	table := segment.NewProducers(nil)
	p.applyTo(table)
	got := table.List()
	if len(got) != segment.MaxProducers {
		t.Fatalf("%d are remembered", len(got))
	}
	top := uint64(n)
	for i := range got {
		last := got[len(got)-1-i]
		want := top - uint64(i)*2
		if i > 0 {
			want = (top/2-uint64(i))*2 + 1
		}
		if last.Sequence != want {
			t.Fatalf("%d from the end: %+v, want sequence %d", i, last, want)
		}
	}
}

func TestBusySlotKeepsAnotherTeamsLastAppend(t *testing.T) {
	t.Parallel()
	quiet := namespace.ForPrefixes([]string{"quiet/"}) + "p"
	table := segment.NewProducers([]segment.Producer{{ID: quiet, Sequence: 1}})
	p := slotProducers{last: make(map[string]producerAt)}
	p.add(producerAt{segment.Producer{ID: quiet, Sequence: 2}, 0})
	for i := range uint32(4 * segment.MaxProducers) {
		p.add(producerAt{segment.Producer{ID: fmt.Sprint(i)}, i + 1})
	}
	p.applyTo(table)
	if got, _ := table.Get(quiet); got.Sequence != 2 {
		t.Errorf("%+v, want sequence 2", got)
	}
}
