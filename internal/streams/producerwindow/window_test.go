package producerwindow

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"unsafe"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func pair(n int) string { return fmt.Sprintf("%s%016d", KafkaMark, n) }

func appendAt(id string, seq int, transaction int64) *Append {
	first := segment.Seq(seq)
	return &Append{segment.Producer{ID: id, Sequence: 7, First: first, Last: first + 1}, segment.RowsDigest{First: first, Sum: 9, Assigned: transaction}}
}

func tableOf(appends ...*Append) *Table {
	t := &Table{}
	for _, a := range appends {
		t.Put(a)
	}
	return t
}

// serve lets ticks pass on a healthy, busy shard.
func serve(w *Window, ticks int, open Open) {
	for range ticks {
		if w.Heard(); w.Tick(100, true) {
			w.Expire(open)
		}
	}
}

func wantEntries(t *testing.T, w *Window, want int) {
	t.Helper()
	if got := w.State().Entries; got != want {
		t.Fatalf("%d entries, want %d", got, want)
	}
}

func TestTableIsCompactAndKeepsTheLastAppends(t *testing.T) {
	const pairs = 100_000
	table := &Table{}
	for _, n := range rand.New(rand.NewPCG(1, 2)).Perm(2 * pairs) {
		table.Put(appendAt(pair(n%pairs), n+1, 0))
	}
	body := table.Encode(Position{5, 6})
	table, at, err := Decode(body)
	if err != nil || at != (Position{5, 6}) || table.Len() != pairs {
		t.Fatalf("decoded %+v, %v", at, err)
	}
	for n := range pairs {
		if got, _ := table.Get(pair(n)); got != *appendAt(pair(n), pairs+n+1, 0) {
			t.Fatalf("pair %d is %+v", n, got)
		}
	}
	memory := 0
	for _, b := range table.kafka.buckets {
		memory += cap(b) * int(unsafe.Sizeof(entry{}))
	}
	if memory > 58*pairs || len(body) > 28*pairs {
		t.Errorf("a pair takes %d bytes of memory, and %d in a checkpoint", memory/pairs, len(body)/pairs)
	}
}

func TestWindowHoldsFiveThousandKeysPerSecond(t *testing.T) {
	effort.Large(t)
	const perTick, ticks = 5000, windowTicks + slackTicks + 2*sweepTicks + 1
	budget := NewBudget(Limits{})
	w := New(budget)
	var most, memory int
	for tick := range ticks {
		for n := tick * perTick; n < (tick+1)*perTick; n++ {
			w.Add(segment.Producer{ID: fmt.Sprint("~k", n), Sequence: 1 << 62, First: segment.Seq(n + 1), Last: segment.Seq(n + 1)}, segment.RowsDigest{})
		}
		if entries := w.State().Entries; entries > most {
			most, memory = entries, 0
			for _, b := range w.table.native.buckets {
				memory += cap(b) * int(unsafe.Sizeof(entry{}))
			}
		}
		if w.Heard(); w.Tick(segment.Seq((tick+1)*perTick+1), true) {
			w.Expire(nil)
		}
		if _, found := w.Get(fmt.Sprint("~k", max(tick-windowTicks, 0)*perTick)); !found || budget.Delays("~knew") {
			t.Fatalf("second %d: a key of five minutes ago is known: %v; new keys wait: %v", tick, found, budget.Delays("~knew"))
		}
	}
	checkpoint := len(w.Encode(Position{}, Recent{})) / w.State().Entries
	t.Logf("at most %d entries, with %d bytes of memory each, and %d in a checkpoint", most, memory/most, checkpoint)
	// A new owner keeps the entries that it restores for a whole window.
	if 2*most > DefaultNative || memory > 56*most || checkpoint > usualEntryBytes {
		t.Error("that exceeds the budget")
	}
}

func TestRecentTableEvictsNothingFromCompleteFrom(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	for limit := 1; limit < 20; limit++ {
		var evicted segment.Seq
		table := segment.NewProducers(nil)
		table.EvictTo(limit, func(p segment.Producer, _ segment.RowsDigest) { evicted = max(evicted, p.First) })
		for seq := 1; seq < 500; seq++ {
			team := namespace.ForPrefixes([]string{fmt.Sprint(seq / 40 % 3)})
			segment.ApplyProducer(table, appendAt(fmt.Sprint(team, rng.IntN(30)), seq, 0).Producer)
			if from := (Limits{Recent: limit}).CompleteFrom(table.List()); evicted != 0 && from <= evicted {
				t.Fatalf("limit %d: complete from %d, but %d is evicted", limit, from, evicted)
			}
		}
	}
}

func TestOnlyTheBatchesOfAnOpenTransactionOutlastTheWindow(t *testing.T) {
	w := New(NewBudget(Limits{}))
	w.Restore(Restored{Table: tableOf(appendAt(pair(1), 1, 16), appendAt(pair(2), 3, 32), appendAt(pair(3), 5, 0), appendAt("native", 7, 16))}, nil)
	serve(w, windowTicks, Open{16: true})
	wantEntries(t, w, 4)
	serve(w, slackTicks+sweepTicks, Open{16: true})
	wantEntries(t, w, 1)
	serve(w, sweepTicks, nil)
	wantEntries(t, w, 0)
}

func TestOutagesDoNotUseUpTheWindow(t *testing.T) {
	for name, tick := range map[string]func(*Window){
		"bucket":  func(w *Window) { w.Heard(); w.Tick(100, false) },
		"catalog": func(w *Window) { w.Heard(); w.Tick(100, true) }, // and Expire cannot be called
		"network": func(w *Window) { w.Tick(100, true) },
	} {
		t.Run(name, func(t *testing.T) {
			w := New(NewBudget(Limits{}))
			w.Restore(Restored{Table: tableOf(appendAt(pair(1), 1, 0))}, nil)
			for range 10 * windowTicks {
				tick(w)
			}
			serve(w, windowTicks, nil)
			wantEntries(t, w, 1)
		})
	}
}

func TestAncestorNeverReturnsAnOutdatedAppend(t *testing.T) {
	old := &Ancestor{Table: tableOf(appendAt(pair(1), 1, 16), appendAt(pair(2), 3, 0))}
	w := New(NewBudget(Limits{}))
	w.Restore(Restored{Table: tableOf(appendAt(pair(2), 1, 0)), Ancestors: []Epoch{{1, map[segment.Shard]*Ancestor{0: old}}}}, nil)
	serve(w, 2*windowTicks, Open{16: true})
	inTransaction, _ := w.Inherited("s", pair(1))
	outdated, _ := w.Inherited("s", pair(2))
	if inTransaction == nil || outdated != nil {
		t.Errorf("found the batch of the open transaction in %v, and the outdated one in %v", inTransaction, outdated)
	}
	if serve(w, sweepTicks, nil); w.State().Inherits {
		t.Error("the earlier epoch is kept after the transaction has ended")
	}
}

func TestCheckpointNeverGoesBack(t *testing.T) {
	store, err := objstore.New(memstore.New(memstore.Options{}), objstore.Config{})
	if err != nil {
		t.Fatal(err)
	}
	chain := segment.Chain{Epoch: 1}
	if _, err := store.PutOnce(t.Context(), Key(chain), []byte("cut"), nil); err != nil {
		t.Fatal(err)
	}
	for _, next := range []segment.Seq{5, 9, 7} {
		if err := Write(t.Context(), store, chain, tableOf().Encode(Position{Next: next})); err != nil {
			t.Fatal(err)
		}
	}
	if _, at, _, err := Read(t.Context(), store, chain); err != nil || at.Next != 9 {
		t.Errorf("stored %+v, %v", at, err)
	}
}

func FuzzDecode(f *testing.F) {
	valid := tableOf(appendAt(pair(1), 1, 16), &Append{Producer: segment.Producer{ID: "key", First: 3, Last: 3}}).Encode(Position{4, 1})
	f.Add(valid[:len(valid)-crcBytes])
	f.Add(valid[:headerBytes+5])
	f.Fuzz(func(t *testing.T, b []byte) {
		table, at, err := Decode(appendChecksum(bytes.Clone(b)))
		if segment.IsStructural(err) {
			return
		}
		body := table.Encode(at)
		if again, _, err := Decode(body); err != nil || !bytes.Equal(again.Encode(at), body) {
			t.Errorf("the table does not survive its encoding: %v", err)
		}
	})
}
