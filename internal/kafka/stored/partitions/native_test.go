package partitions

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

func TestClassify(t *testing.T) {
	t.Parallel()
	l := newFakeLog(t)
	const compacted = "topics/c/0"
	l.putState(topic.TopicKeys+"c", []byte(`{"configs":{"cleanup.policy":"compact"}}`))
	plain := []segment.Row{{Payload: []byte("v")}}
	keyed := []segment.Row{{Txn: (&topic.Record{Key: []byte("k")}).Explicit()}}
	for name, c := range map[string]struct {
		native             Native
		partition, invalid bool
	}{
		"another stream":              {native: Native{Stream: "s", Rows: plain}},
		"another prefix":              {native: Native{Stream: "other/t/0", Rows: plain}},
		"a partition":                 {native: Native{Stream: partition, Rows: plain}, partition: true},
		"a key outside a partition":   {native: Native{Stream: "s", Rows: keyed}, invalid: true},
		"compacted, with a key":       {native: Native{Stream: compacted, Rows: keyed}, partition: true},
		"compacted, without a key":    {native: Native{Stream: compacted, Rows: plain}, invalid: true},
		"salvaged without an order":   {native: Native{Stream: compacted, Rows: cut(batchOf("v")).Rows, Salvaged: true}, invalid: true},
		"salvaged without an outcome": {native: Native{Stream: partition, Rows: cut(inTransaction(7)).Rows, Salvaged: true}, invalid: true},
	} {
		a, err := l.shard.Classify(t.Context(), c.native)
		_, invalid := errors.AsType[*InvalidError](err)
		if !invalid {
			l.must(err)
		}
		if invalid != c.invalid || (a != nil) != c.partition {
			t.Errorf("%s: got %+v, %v", name, a, err)
		}
	}
}

func TestSalvagedFramesStayInOrder(t *testing.T) {
	t.Parallel()
	order := func(term segment.Term, seq segment.Seq) *stranded.SalvageOrder {
		return &stranded.SalvageOrder{From: segment.Token{Epoch: 1, Term: term, Seq: 5}, Frame: segment.Token{Epoch: 1, Term: term, Seq: seq}}
	}
	for next, want := range map[*stranded.SalvageOrder]error{order(1, 8): nil, order(1, 6): ErrNewerRecords, order(2, 8): ErrNewerRecords} {
		c := &counter{order: order(1, 7), marks: []offsetMark{{last: 5}}}
		if err := new(counters).admitInOrder(c, 1, next); !errors.Is(err, want) {
			t.Errorf("%v: %v, want %v", next, err, want)
		}
	}
}
