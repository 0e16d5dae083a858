package localtier

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/segment"
)

func FuzzSalvageOrder(f *testing.F) {
	f.Add("unchanged:e1.t2.3-e1.t2.9/undeleted:e1.t2.3")
	f.Add("unchanged:e1.t2.3/")
	f.Fuzz(func(t *testing.T, text string) {
		q := request{AppendOptions: AppendOptions{IfLast: text, Producer: new(leftFrame).asLive()}}
		if q.takeOrder(); q.order != nil {
			q.IfLast = q.order.String() + q.IfLast
		}
		if q.IfLast != text {
			t.Fatalf("%q reads back as %q", text, q.IfLast)
		}
	})
}

func TestSalvagedFramesStayInOrder(t *testing.T) {
	t.Parallel()
	order := func(term segment.Term, seq segment.Seq) *salvageOrder {
		return &salvageOrder{segment.Token{Epoch: 1, Term: term, Seq: 5}, segment.Token{Epoch: 1, Term: term, Seq: seq}}
	}
	for next, want := range map[*salvageOrder]error{order(1, 8): nil, order(1, 6): ErrCondition, order(2, 8): ErrCondition} {
		c := &counter{order: order(1, 7), marks: []offsetMark{{last: 5}}}
		if err := new(counters).admitInOrder(c, 1, next); !errors.Is(err, want) {
			t.Errorf("%v: %v, want %v", next, err, want)
		}
	}
}
