package postgres

import (
	"bytes"
	"errors"
	"maps"
	"reflect"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/catalogtest"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// slotRows is the size of the slots in these tests, so slot i begins at seq 4i-3.
const slotRows = 4

// mirrorWorld is a catalog whose four chains are owned in term 1.
type mirrorWorld struct {
	mirrortable.Store
	t   *testing.T
	cat catalog.Catalog
	key mirrortable.KeyID
}

func newMirrorWorld(t *testing.T, cat catalog.Catalog) *mirrorWorld {
	prepareChain(t, cat)
	return &mirrorWorld{Store: cat.Mirror(), t: t, cat: cat, key: uuidOf(7)}
}

func chainOf(shard segment.Shard) segment.Chain { return segment.Chain{Epoch: 1, Shard: shard} }

func (w *mirrorWorld) is(err, want error) {
	w.t.Helper()
	if !errors.Is(err, want) {
		w.t.Fatalf("got %v, want %v", err, want)
	}
}

func (w *mirrorWorld) ok(err error) {
	w.t.Helper()
	w.is(err, nil)
}

func wantSame[V any](t *testing.T, what string, got, want V) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

// open enables mirroring, and opens each chain's gate with its first slot.
func (w *mirrorWorld) open() {
	w.t.Helper()
	w.ok(w.Enable(w.t.Context()))
	w.ok(w.RegisterKey(w.t.Context(), w.key))
	for shard := range segment.Shard(4) {
		w.ok(w.absorb(slotOf(chainOf(shard), 1, slotRows)))
	}
}

func (w *mirrorWorld) absorb(a catalog.Absorb) error {
	_, err := w.cat.AbsorbSlot(w.t.Context(), a)
	return err
}

func (w *mirrorWorld) steal(c segment.Chain) error {
	_, err := w.cat.AcquireChain(w.t.Context(), catalog.Acquire{Chain: c, Owner: uuidOf(9), Expect: 1, Steal: true, Lease: time.Hour})
	return err
}

// piece holds one row of the segment that becomes a chain's given slot.
func (w *mirrorWorld) piece(c segment.Chain, slot uint64, row int64, streams ...string) mirrortable.Piece {
	s := slotOf(c, slot, slotRows).Slot
	p := mirrortable.Piece{
		Segment: mirrortable.Segment{Chain: c, Term: 1, ID: s.ID, UUID: s.UUID, Prev: s.Prev, Base: s.First},
		From:    row * 100, To: row*100 + 100, First: s.First + segment.Seq(row), Next: s.First + segment.Seq(row) + 1,
		Streams: []int64{}, Key: w.key, Data: bytes.Repeat([]byte{byte(row)}, 100),
	}
	for _, name := range streams {
		p.Streams = append(p.Streams, mirrortable.StreamHash(name))
	}
	return p
}

func (w *mirrorWorld) append(want mirrortable.Outcome, pieces ...mirrortable.Piece) {
	w.t.Helper()
	got, err := w.Append(w.t.Context(), pieces)
	w.ok(err)
	for _, p := range pieces {
		if outcome, ok := got[p.Chain]; !ok || outcome != want {
			w.t.Fatalf("outcomes %v, want %d for chain %s", got, want, p.Chain)
		}
	}
}

func (w *mirrorWorld) refuses(want error, pieces ...mirrortable.Piece) {
	w.t.Helper()
	_, err := w.Append(w.t.Context(), pieces)
	w.is(err, want)
}

func (w *mirrorWorld) read(q mirrortable.Query, more bool, want ...mirrortable.Piece) mirrortable.Page {
	w.t.Helper()
	page, err := w.Read(w.t.Context(), q)
	w.ok(err)
	wantSame(w.t, "pieces", page.Pieces, want)
	wantSame(w.t, "more", page.More, more)
	return page
}

func (w *mirrorWorld) holds(want ...mirrortable.Piece) {
	w.t.Helper()
	w.read(mirrortable.Query{}, false, want...)
}

func (w *mirrorWorld) status() mirrortable.Status { return must(w.Status(w.t.Context())) }

func TestMirrorConformance(t *testing.T) {
	t.Parallel()
	cases := map[string]func(*mirrorWorld, *catalogtest.Clock){
		"switch": mirrorSwitch, "append": mirrorAppend, "read": mirrorRead, "rules": mirrorRules, "following": mirrorFollowing, "keys": mirrorKeys,
	}
	suite := func(t *testing.T, open func(*testing.T, catalogtest.Options) catalog.Catalog) {
		for name, run := range cases {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				clock := catalogtest.NewClock()
				run(newMirrorWorld(t, open(t, catalogtest.Options{Clock: clock.Now})), clock)
			})
		}
	}
	t.Run("memory", func(t *testing.T) {
		t.Parallel()
		suite(t, func(_ *testing.T, o catalogtest.Options) catalog.Catalog {
			return memory.New(memory.Options{Clock: o.Clock})
		})
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		open := opener(t)
		suite(t, func(t *testing.T, o catalogtest.Options) catalog.Catalog { return open(t, o) })
	})
}

func mirrorSwitch(w *mirrorWorld, _ *catalogtest.Clock) {
	ctx, c := w.t.Context(), chainOf(0)
	off := func(mode mirrortable.Mode) {
		w.t.Helper()
		w.refuses(catalog.ErrMirrorOff, w.piece(c, 2, 0))
		w.is(w.RegisterKey(ctx, w.key), catalog.ErrMirrorOff)
		w.ok(errors.Join(w.Discard(ctx, c, 0), w.RevokeKeys(ctx, []mirrortable.KeyID{w.key}), w.RetireKeys(ctx, 0), w.ForgetKey(ctx, w.key), w.Drain(ctx), w.Disable(ctx)))
		w.holds()
		wantSame(w.t, "extents", must(w.Extents(ctx, c)), nil)
		s := w.status()
		wantSame(w.t, "status", s, mirrortable.Status{Now: s.Now})
		wantSame(w.t, "mode", w.Known(), mode)
	}
	off(mirrortable.Unused)
	w.open()
	w.ok(w.Enable(ctx))
	wantSame(w.t, "mode", w.Known(), mirrortable.Enabled)
	w.append(mirrortable.Stored, w.piece(c, 2, 0))
	w.is(w.Disable(ctx), catalog.ErrConflict)

	w.ok(w.Drain(ctx))
	w.append(mirrortable.Closed, w.piece(c, 2, 1))
	w.is(w.Disable(ctx), catalog.ErrConflict)
	w.ok(w.absorb(slotOf(c, 2, slotRows)))
	w.append(mirrortable.Closed, w.piece(c, 3, 0))
	wantSame(w.t, "draining", w.status().Draining, true)

	w.ok(w.Enable(ctx))
	w.ok(w.absorb(slotOf(c, 3, slotRows)))
	w.append(mirrortable.Stored, w.piece(c, 4, 0))
	w.ok(errors.Join(w.Drain(ctx), w.absorb(slotOf(c, 4, slotRows))))
	w.is(w.Disable(ctx), catalog.ErrConflict) // the key remains
	w.ok(w.RetireKeys(ctx, 0))
	w.append(mirrortable.Closed, w.piece(c, 5, 0))
	w.ok(errors.Join(w.ForgetKey(ctx, w.key), w.Disable(ctx)))
	off(mirrortable.Disabled)

	w.ok(errors.Join(w.Enable(ctx), w.RegisterKey(ctx, w.key)))
	w.append(mirrortable.Closed, w.piece(c, 5, 0))
}

func mirrorAppend(w *mirrorWorld, clock *catalogtest.Clock) {
	w.open()
	a, b := chainOf(0), chainOf(1)
	began := clock.Now()
	first, large, other := w.piece(a, 2, 0, "x", "y"), w.piece(a, 2, 1), w.piece(b, 2, 0, "z")
	large.Data = bytes.Repeat([]byte("toasted"), 10_000)
	w.append(mirrortable.Stored, first, other)
	clock.Advance(time.Second)
	w.append(mirrortable.Stored, w.piece(a, 1, 0), first, large) // absorbed, repeated and new
	w.holds(first, large, other)

	stale, noGate, next := w.piece(b, 2, 1), w.piece(chainOf(9), 2, 0), w.piece(a, 3, 0)
	stale.Term = 2
	got := must(w.Append(w.t.Context(), []mirrortable.Piece{next, stale, noGate}))
	wantSame(w.t, "outcomes", got, map[segment.Chain]mirrortable.Outcome{a: mirrortable.Stored, b: mirrortable.Closed, noGate.Chain: mirrortable.Closed})
	w.refuses(catalog.ErrInvalid, other, first)

	extents := must(w.Extents(w.t.Context(), a))
	wantSame(w.t, "extents", extents, []mirrortable.Extent{
		{Segment: first.Segment, Next: 7, To: 200, Pieces: 2, Stored: 70_100, Oldest: began},
		{Segment: next.Segment, Next: 10, To: 100, Pieces: 1, Stored: 100, Oldest: clock.Now()},
	})
	s := w.status()
	wantSame(w.t, "extents in the status", s.Extents[:2], extents)
	wantSame(w.t, "gate", s.Gates[1], mirrortable.Gate{Chain: b, Term: 1, NextSeq: 5})

	w.ok(w.Discard(w.t.Context(), a, first.Next))
	w.append(mirrortable.Closed, large)
	w.holds(first, other)
}

func mirrorRead(w *mirrorWorld, _ *catalogtest.Clock) {
	w.open()
	const stream = "stream-0-000001"
	home := chainOf(segment.ShardOf(stream, 4))
	away := chainOf((home.Shard + 1) % 4)
	p := []mirrortable.Piece{w.piece(home, 2, 0, stream), w.piece(home, 2, 1, "other"), w.piece(home, 3, 0, "other", stream)}
	w.append(mirrortable.Stored, p...)
	page := w.read(mirrortable.Query{Stream: stream}, false, p[0], p[2])
	wantSame(w.t, "last row", page.Last, segment.Pos{Epoch: 1, Seq: 2})
	wantSame(w.t, "next seqs", page.NextSeq, map[segment.Chain]segment.Seq{home: 5})
	w.read(mirrortable.Query{Stream: stream, Bytes: 1}, true, p[0])
	w.read(mirrortable.Query{Bytes: 200}, true, p[0], p[1])
	w.read(mirrortable.Query{Bytes: 201}, false, p...)
	wantSame(w.t, "last row", w.read(mirrortable.Query{Stream: "missing"}, false).Last, segment.Pos{})

	page = w.read(mirrortable.Query{After: []mirrortable.Cursor{{Chain: away}, p[0].Cursor()}}, false, p[1], p[2])
	if !maps.Equal(page.NextSeq, map[segment.Chain]segment.Seq{home: 5, away: 5}) {
		w.t.Errorf("next seqs: %v", page.NextSeq)
	}
	w.read(mirrortable.Query{After: []mirrortable.Cursor{{Chain: away}}}, false)

	w.append(mirrortable.Stored, w.piece(away, 2, 1))
	gaps := func(c segment.Chain) []mirrortable.Gap {
		return w.read(mirrortable.Query{After: []mirrortable.Cursor{{Chain: c}}, Stream: "missing", Gaps: true}, false).Gaps
	}
	wantSame(w.t, "gap between pieces", gaps(home), []mirrortable.Gap{{Chain: home, First: 7, Next: 9}})
	wantSame(w.t, "gap before the first piece", gaps(away), []mirrortable.Gap{{Chain: away, First: 5, Next: 6}})
	overlapping := w.piece(home, 2, 3)
	overlapping.First = 5
	w.append(mirrortable.Stored, overlapping)
	wantSame(w.t, "gaps under a longer piece", gaps(home), nil)
}

func mirrorFollowing(w *mirrorWorld, _ *catalogtest.Clock) {
	w.open()
	c := chainOf(0)
	first, second, later := w.piece(c, 2, 0), w.piece(c, 3, slotRows-1), w.piece(c, 4, 0)
	w.append(mirrortable.Stored, first, second, later)

	run, short := slotOf(c, 2, slotRows), slotOf(c, 3, slotRows)
	short.Slot.Next, short.Refs = short.Slot.Next-1, short.Refs[:slotRows-1]
	run.Following = []catalog.Absorb{short}
	var conflict *catalog.ConflictError
	if err := w.absorb(run); !errors.As(err, &conflict) || conflict.Guard != "mirrored rows" {
		w.t.Fatalf("a following slot passed mirrored rows: %v", err)
	}
	w.holds(first, second, later)

	run.Following = []catalog.Absorb{slotOf(c, 3, slotRows)}
	w.ok(w.absorb(run))
	w.holds(later)
	w.append(mirrortable.Stored, w.piece(c, 4, 1))
}

func mirrorRules(w *mirrorWorld, _ *catalogtest.Clock) {
	w.open()
	c := chainOf(0)
	last, later := w.piece(c, 2, slotRows-1), w.piece(c, 3, 0)
	w.append(mirrortable.Stored, last, later)
	w.ok(w.steal(c))
	w.append(mirrortable.Closed, w.piece(c, 3, 1))

	short, fence := slotOf(c, 2, slotRows), slotOf(c, 2, slotRows)
	short.Slot.Next, short.Refs = short.Slot.Next-1, short.Refs[:slotRows-1]
	fence.Slot.Term, fence.Slot.UUID, fence.Slot.Next, fence.Refs = 2, uuidOf(50), fence.Slot.First, nil
	for _, a := range []catalog.Absorb{short, fence} {
		var conflict *catalog.ConflictError
		if err := w.absorb(a); !errors.As(err, &conflict) || conflict.Guard != "mirrored rows" {
			w.t.Fatalf("a slot passed mirrored rows: %v", err)
		}
	}
	w.holds(last, later)

	w.ok(w.absorb(slotOf(c, 2, slotRows)))
	w.holds(later)
	w.append(mirrortable.Closed, w.piece(c, 3, 1)) // a slot of the old term opens nothing

	void := slotOf(c, 3, slotRows)
	void.Void, void.Reason, void.Refs = true, "corrupt", nil
	void.CallerOwner, void.CallerTerm = uuidOf(9), 2
	w.ok(w.absorb(void))
	w.holds(later)
	replayed := slotOf(c, 3, slotRows)
	replayed.Slot.ID, replayed.Key = 4, segment.SlotKey(c, 4)
	w.ok(w.absorb(replayed))
	w.holds()

	own := slotOf(c, 4, slotRows)
	own.Slot.ID, own.Key, own.Slot.Term = 5, segment.SlotKey(c, 5), 2
	w.ok(w.absorb(own))
	p := w.piece(c, 5, 0)
	w.append(mirrortable.Closed, p)
	p.Term = 2
	w.append(mirrortable.Stored, p)
	w.holds(p)
}

func mirrorKeys(w *mirrorWorld, clock *catalogtest.Clock) {
	w.open()
	ctx, c, created := w.t.Context(), chainOf(0), clock.Now()
	unused, young := uuidOf(20), uuidOf(21)
	w.append(mirrortable.Stored, w.piece(c, 2, 0))
	p := w.piece(c, 2, 1)
	p.Key = unused
	w.refuses(catalog.ErrMirrorKeyRetired, p)
	w.ok(w.RegisterKey(ctx, unused))
	clock.Advance(time.Minute)
	w.ok(errors.Join(w.RegisterKey(ctx, unused), w.RegisterKey(ctx, young), w.RetireKeys(ctx, time.Minute), w.ForgetKey(ctx, young)))
	wantSame(w.t, "keys", w.status().Keys, []mirrortable.Key{
		{ID: w.key, Created: created}, {ID: unused, Created: created, Retired: clock.Now()}, {ID: young, Created: clock.Now()},
	})
	w.refuses(catalog.ErrMirrorKeyRetired, p)
	w.is(w.RegisterKey(ctx, unused), catalog.ErrMirrorKeyRetired)
	w.ok(w.ForgetKey(ctx, unused))
	wantSame(w.t, "number of keys", len(w.status().Keys), 2)
	w.holds(w.piece(c, 2, 0))

	unknown := uuidOf(22)
	w.ok(errors.Join(w.RevokeKeys(ctx, []mirrortable.KeyID{unknown, w.key, unknown}), w.RetireKeys(ctx, time.Hour)))
	wantSame(w.t, "keys", w.status().Keys, []mirrortable.Key{
		{ID: w.key, Created: created, Revoked: true},
		{ID: young, Created: clock.Now()},
		{ID: unknown, Created: clock.Now(), Revoked: true, Retired: clock.Now()},
	})
	w.refuses(catalog.ErrMirrorKeyRetired, w.piece(c, 2, 1))
	w.is(w.RegisterKey(ctx, w.key), catalog.ErrMirrorKeyRetired)
}
