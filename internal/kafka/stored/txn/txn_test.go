package txn

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
)

type fixture struct {
	*testing.T
	db       *memory.Catalog
	outcomes *Outcomes
	queries  atomic.Int64
	between  func() // runs once, after the next query of outcomes
}

func inFixture(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, db: memory.New(memory.Options{})}
		f.outcomes = NewOutcomes(verbs.Around(f.db, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
			if f.queries.Add(1); f.between != nil {
				defer f.between()
				f.between = nil
			}
			return do(ctx)
		}))
		test(f)
	})
}

func (f *fixture) change(edit func(*Update)) {
	if err := Change(f.Context(), f.db, LaneOf("a"), func(_ context.Context, u *Update) error { edit(u); return nil }); err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) begin() *Producer {
	p := &Producer{Identity: Identity{ID: "a"}, Timeout: time.Hour, Topics: []Topic{{Name: "t"}}}
	f.change(func(u *Update) { u.Begin(p); u.Put(p) })
	return p
}

func (f *fixture) commit(p *Producer) { f.change(func(u *Update) { u.Commit(p); u.Put(p) }) }
func (f *fixture) abort(p *Producer)  { f.change(func(u *Update) { u.Abort(p); u.Put(p) }) }

func (f *fixture) want(p *Producer, want Outcome, queries int64) {
	f.Helper()
	got, err := f.outcomes.Of(f.Context(), p.Number)
	if made := f.queries.Swap(0); err != nil || got != want || made != queries {
		f.Fatalf("got %v with %d queries, want %v with %d: %v", got, made, want, queries, err)
	}
}

func TestOutcomesOutOfOrder(t *testing.T) {
	inFixture(t, func(f *fixture) {
		f.want(&Producer{}, Committed, 0)
		a, b, c := f.begin(), f.begin(), f.begin()
		f.abort(c)
		f.want(a, Open, 3)
		f.commit(b)
		f.want(b, Committed, 1)
		f.abort(a)
		f.want(a, Aborted, 3)
		f.want(b, Committed, 0)
		f.want(c, Aborted, 0)
	})
}

func TestLostNumbersAreVoid(t *testing.T) {
	inFixture(t, func(f *fixture) {
		standby := f.db.Snapshot()
		for range 2 { // the second failover also loses the first one's jump
			p := f.begin()
			f.commit(p)
			if got, err := f.outcomes.Of(f.Context(), p.Number); got != Committed {
				f.Fatal(got, err)
			}
			f.db.Restore(standby)
			time.Sleep(trustFor)
			_, failed := Sweep(f.Context(), f.db)
			if got, err := f.outcomes.Of(f.Context(), p.Number); got != Void {
				f.Fatal(got, err, failed)
			}
		}
	})
}

func TestChangesBetweenQueries(t *testing.T) {
	inFixture(t, func(f *fixture) {
		p, standby := f.begin(), f.db.Snapshot()
		f.abort(p)
		f.between = func() { f.db.Restore(standby) }
		f.want(p, Open, 6)

		p = f.begin()
		f.abort(p)
		f.between = func() { f.change(func(u *Update) { u.Forget(p.Number) }) }
		if v, err := f.outcomes.Refresh(f.Context()); err != nil || v.Lanes[p.Number.Lane()].Forgotten != p.Number || v.Lanes[p.Number.Lane()].Forgets != 1 {
			f.Fatalf("the view lacks an abort and does not report that: %v", err)
		}
	})
}

func TestWaitersShareAPoll(t *testing.T) {
	inFixture(t, func(f *fixture) {
		p := f.begin()
		f.want(p, Open, 3)
		var waiters sync.WaitGroup
		n, results := p.Number, make([]error, 20)
		for i := range results {
			waiters.Go(func() { results[i] = f.outcomes.Wait(f.Context(), n) })
		}
		time.Sleep(10*PollEvery + 1)
		f.commit(p)
		f.outcomes.Wake()
		synctest.Wait()
		f.want(p, Committed, 11)
		if waiters.Wait(); errors.Join(results...) != nil {
			f.Fatal(results)
		}
	})
}

func TestAbortNamesItsTransaction(t *testing.T) {
	inFixture(t, func(f *fixture) {
		p := f.begin()
		f.commit(p)
		f.begin()
		if _, err := Abort(f.Context(), f.db, "a", p.Number); !errors.Is(err, ErrNotOpen) {
			f.Fatal(err)
		}
	})
}

func TestStoredKeys(t *testing.T) {
	if got := ProducerKey("a") + " " + (Range{Last: 0x123}).Put().Key; got != "txn/ids/3/61 txn/hidden/3/0000000000000123" {
		t.Fatal(got)
	}
}

func FuzzDecodeHeads(f *testing.F) {
	f.Add([]byte(`{"lane":3,"next":35,"open":[{"number":19}]}`))
	f.Add([]byte(`{"lane":16}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		heads, err := DecodeHeads([]catalog.StateRecord{{Key: HeadKeys + "3", Value: value, Version: 1}}, time.Time{})
		if !errors.Is(err, ErrUnreadable) && heads.Lanes[3].Version != 1 {
			t.Fatal("the record was neither refused nor put in its lane")
		}
	})
}
