package localtier

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/segment"
)

func TestSalvagedFramesStayInOrder(t *testing.T) {
	t.Parallel()
	order := func(term segment.Term, seq segment.Seq) *stranded.SalvageOrder {
		return &stranded.SalvageOrder{From: segment.Token{Epoch: 1, Term: term, Seq: 5}, Frame: segment.Token{Epoch: 1, Term: term, Seq: seq}}
	}
	for next, want := range map[*stranded.SalvageOrder]error{order(1, 8): nil, order(1, 6): ErrCondition, order(2, 8): ErrCondition} {
		c := &counter{order: order(1, 7), marks: []offsetMark{{last: 5}}}
		if err := new(counters).admitInOrder(c, 1, next); !errors.Is(err, want) {
			t.Errorf("%v: %v, want %v", next, err, want)
		}
	}
}
