package localtier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/localtier/internal/condition"
	"github.com/strandline/strandline/segment"
)

// reshard closes the open epoch and opens the next one.
func (w *world) reshard(shards uint32) {
	w.t.Helper()
	ctx, next := w.t.Context(), w.topo
	next.Epoch, next.Shards, next.State = next.Epoch+1, shards, catalog.TopologyOpening
	_, err := w.cat.EnsureTopology(ctx, next)
	noError(w.t, err)
	_, err = w.cat.SetTopologyState(ctx, w.topo.Epoch, catalog.TopologyOpen, catalog.TopologyClosing)
	noError(w.t, err)
	for shard := range segment.Shard(w.topo.Shards) {
		o := w.options("")
		o.Steal = true
		_, err := CloseChain(ctx, o, shard)
		noError(w.t, err)
	}
	_, err = w.cat.SetTopologyState(ctx, w.topo.Epoch, catalog.TopologyClosing, catalog.TopologyClosed)
	noError(w.t, err)
	w.topo, err = w.cat.SetTopologyState(ctx, next.Epoch, catalog.TopologyOpening, catalog.TopologyOpen)
	noError(w.t, err)
}

func TestConditionalAppend(t *testing.T) {
	w, ctx := newWorld(t, 1), t.Context()
	wr := w.open("a")
	defer func() { abandon(t, wr) }()
	try := func(last string) (Result, error) {
		return wr.AppendWith(ctx, "s", []segment.Row{{Payload: []byte("x")}}, AppendOptions{IfLast: last})
	}
	wins := func(last string) string {
		t.Helper()
		res, err := try(last)
		if err != nil {
			t.Fatalf("if-last %s: %v", last, err)
		}
		return res.Token(res.Last).String()
	}
	loses := func(last, current string) {
		t.Helper()
		var failed *ConditionError
		if _, err := try(last); !errors.As(err, &failed) || failed.Current != current {
			t.Fatalf("if-last %s: %v, want a mismatch with %s", last, err, current)
		}
	}
	loses("1", "none")
	first := wins("none")
	w.mustAppend(wr, "other", AckLocal, "y")
	loses("none", first)
	loses("2", first)

	w.crash(wr, "a", "restarted")
	wr = w.open("restarted")
	loses("none", "e1.t2.1")
	shared := wins(first)
	noError(t, wr.Flush(ctx))

	// A takeover gives the position of an unpublished row to another row.
	lost := wins(shared)
	abandon(t, wr)
	wr = w.open("b", steal)
	last := wins("1.3")
	loses(lost, last)

	w.mustClose(wr)
	w.reshard(2)
	wr = w.open("b")
	loses(lost, "1.4")
	last = wins("4")
	if _, err := try("1"); !errors.Is(err, ErrInvalid) {
		t.Fatalf("a seq of two epochs: %v", err)
	}

	noError(t, wr.Flush(ctx))
	_, err := w.cat.TrimStream(ctx, "s", segment.Pos{Epoch: 2, Seq: 2})
	noError(t, err)
	loses(first, "none")
	last = wins(last)

	w.deleteStream(wr, "s")
	loses(last, "none")
	loses("none", wins("none"))
}

// deleteStream deletes as a broker does.
func (w *world) deleteStream(wr *Writer, stream string) {
	w.t.Helper()
	_, resume, err := wr.PauseStreams(w.t.Context(), stream, false)
	noError(w.t, err)
	defer resume()
	_, err = w.cat.DeleteStream(w.t.Context(), stream)
	noError(w.t, err)
}

// planCounter counts the queries for a stream's end.
type planCounter struct {
	catalog.Catalog
	plans *atomic.Int64
}

func (c planCounter) Plan(ctx context.Context, r catalog.PlanRequest) (catalog.Plan, error) {
	c.plans.Add(1)
	return c.Catalog.Plan(ctx, r)
}

func TestConditionNeedsNoQueryWhileTheOwnerKnowsTheEnd(t *testing.T) {
	w, ctx := newWorld(t, 1), t.Context()
	var plans atomic.Int64
	counted := func(o *Options) { o.Catalog = planCounter{o.Catalog, &plans} }
	wr := w.open("a", counted)
	defer func() { abandon(t, wr) }()
	var last segment.Token
	try := func(when, ifLast string, queries int64, want error) {
		t.Helper()
		before := plans.Load()
		res, err := wr.AppendWith(ctx, "s", []segment.Row{{Payload: []byte("x")}}, AppendOptions{IfLast: ifLast})
		if got := plans.Load() - before; !errors.Is(err, want) || got != queries {
			t.Fatalf("%s: %v after %d queries, want %v after %d", when, err, got, want, queries)
		}
		if err == nil {
			last = res.Token(res.Last)
		}
	}
	try("without a condition", "", 0, nil)
	stale := last
	try("with a token", last.String(), 0, nil)
	try("with a position", last.Pos().String(), 0, nil)
	try("with a seq", fmt.Sprint(uint64(last.Seq)), 0, nil)
	try("with an earlier row", stale.String(), 1, ErrCondition)

	w.mustAppend(wr, "other", AckShared, "y")
	try("with another stream's row", fmt.Sprint(uint64(last.Seq+1)), 1, ErrCondition)
	try("after an upload", last.String(), 0, nil)

	noError(t, wr.Flush(ctx))
	_, err := w.cat.TrimStream(ctx, "s", last.Pos().Next())
	noError(t, err)
	try("after another process has trimmed all rows", last.String(), 0, nil)

	w.deleteStream(wr, "other")
	try("after another stream's delete", last.String(), 0, nil)
	w.deleteStream(wr, "s")
	try("after its delete", last.String(), 1, ErrCondition)
	try("when it is empty", "none", 1, nil)
	try("after that", last.String(), 0, nil)

	w.mustClose(wr)
	_, err = w.cat.DeleteStream(ctx, "s")
	noError(t, err)
	wr = w.open("a", counted)
	try("after a delete between two owners", last.Pos().String(), 1, ErrCondition)
}

// casResult is where the stream ended after an append or a mismatch.
type casResult struct {
	won bool
	end segment.Pos
}

// casAttempt appends one row. An empty last makes the append unconditional.
func casAttempt(ctx context.Context, wr *Writer, p Producer, last string) (casResult, error) {
	res, err := wr.AppendWith(ctx, "s", []segment.Row{{Payload: []byte("x")}}, AppendOptions{Ack: AckShared, Producer: p, IfLast: last})
	var failed *ConditionError
	if errors.As(err, &failed) {
		tok, err := condition.Parse(failed.Current)
		return casResult{end: tok.Pos()}, err
	}
	return casResult{won: true, end: res.Token(res.Last).Pos()}, err
}

var casModel = porcupine.Model{
	Init: func() any { return segment.Pos{} },
	Step: func(state, input, output any) (bool, any) {
		end, last, got := state.(segment.Pos), input.(string), output.(casResult)
		if last == "" || last == end.String() || last == condition.NoRows && end == (segment.Pos{}) {
			return got.won && end.Less(got.end), got.end
		}
		return !got.won && got.end == end, end
	},
}

// Replaced owners keep running, and receive the first attempt of some appends.
func TestConditionalAppendsAreLinearizable(t *testing.T) {
	const clients, perOwner = 4, 24
	w, ctx := newWorld(t, 1), t.Context()
	var (
		mu      sync.Mutex
		owners  = []*Writer{w.open("0")}
		history []porcupine.Operation
		stored  int
		clock   atomic.Int64
		running sync.WaitGroup
	)
	owner := func(back int) *Writer {
		mu.Lock()
		defer mu.Unlock()
		return owners[max(0, len(owners)-1-back)]
	}
	work := make(chan int)
	for range clients {
		running.Go(func() {
			last := condition.NoRows
			for n := range work {
				if n%7 == 6 {
					last = ""
				}
				p, call := Producer{ID: fmt.Sprint("p", n), Sequence: 1}, clock.Add(1)
				got, err := casAttempt(ctx, owner(n%2), p, last)
				if n%3 == 0 { // the response is lost
					got, err = casAttempt(ctx, owner(1-n%2), p, last)
				}
				for err != nil && pause(ctx, 5*time.Millisecond) {
					got, err = casAttempt(ctx, owner(0), p, last)
				}
				mu.Lock()
				history = append(history, porcupine.Operation{Input: last, Call: call, Output: got, Return: clock.Add(1)})
				if got.won {
					stored++
				}
				mu.Unlock()
				last = got.end.String()
			}
		})
	}
	for n := 1; n < 4*perOwner; n++ {
		work <- n
		if n%perOwner == 0 {
			next := w.open(fmt.Sprint(n), steal)
			mu.Lock()
			owners = append(owners, next)
			mu.Unlock()
		}
	}
	close(work)
	running.Wait()
	for _, wr := range owners {
		abandon(t, wr)
	}
	if !porcupine.CheckOperations(casModel, history) {
		t.Errorf("not linearizable: %+v", history)
	}
	if got := len(w.stored("s")); got != stored || stored == len(history) {
		t.Errorf("%d rows are stored; %d of %d appends succeeded", got, stored, len(history))
	}
}

func FuzzParseIfLast(f *testing.F) {
	for _, text := range []string{"none", "7", "2.7", "e1.t3.7", "0", "0.1", "*", "1.t2.3"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		tok, err := condition.Parse(text)
		forms := []string{condition.NoRows, tok.String(), tok.Pos().String(), fmt.Sprint(uint64(tok.Seq))}
		if err == nil && (!slices.Contains(forms, text) || (tok.Seq == 0) != (text == condition.NoRows)) {
			t.Errorf("%q was read as %s", text, tok)
		}
	})
}
