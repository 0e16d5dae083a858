package coldload_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/segment"
)

func three(stream string) tiertest.Write { return tiertest.Write{Stream: stream, Rows: 3, Size: 20} }

// halfMirrored publishes rows 1-3 of stream a and 4-6 of gone, which is then deleted. The next
// segment has a 7-9, new 10-12, a 13-15, gone 16-18 and a 19-21.
func halfMirrored(t *testing.T) (*tiertest.Tier, *tiertest.Unpublished) {
	x := tiertest.New(t, nil)
	x.Slot(three("a"), three("gone"))
	if _, err := x.Catalog.DeleteStream(t.Context(), "gone"); err != nil {
		t.Fatal(err)
	}
	x.Rows["gone"] = nil
	return x, x.Unpublished(three("a"), three("new"), three("a"), three("gone"), three("a"))
}

// hooked returns a reader that calls before ahead of each catalog request.
func hooked(t *testing.T, x *tiertest.Tier, before func(verb string)) *coldload.Reader {
	cat := verbs.Around(x.Catalog, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		before(v.Name)
		return do(ctx)
	})
	r, err := coldload.New(cat, x.Classes, coldload.Config{Clock: x.Clock.Now})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// seqsOf reads a stream, or scans the chain if that is empty.
func seqsOf(ctx context.Context, r *coldload.Reader, stream string, from segment.Pos, b coldload.Bounds) (seqs []segment.Seq, _ error) {
	if stream == "" {
		for row, err := range r.ScanWithin(ctx, segment.Chain{Epoch: 1}, from.Seq, b) {
			if err != nil {
				return seqs, err
			}
			seqs = append(seqs, row.Seq)
		}
		return seqs, nil
	}
	for row, err := range r.RowsWithin(ctx, stream, from, b) {
		if err != nil {
			return seqs, err
		}
		seqs = append(seqs, row.Seq)
	}
	return seqs, nil
}

func TestMirroredRowsHaveTokens(t *testing.T) {
	t.Parallel()
	x, u := halfMirrored(t)
	u.Mirror(u.Piece(0, 5))
	r := reader(t, x, coldload.Config{})
	got, err := collect(t.Context(), r, "a", segment.Pos{}, segment.Pos{})
	if err != nil {
		t.Fatal(err)
	}
	same(t, got, x.Rows["a"])
	for row, err := range r.Resume(t.Context(), "a", segment.Token{Epoch: 1, Term: x.Term, Seq: 8}, segment.Pos{}) {
		if err != nil || row.Term != x.Term || row.Seq <= 8 {
			t.Fatalf("row %d has term %d: %v", row.Seq, row.Term, err)
		}
	}
}

// Each read gives the same result whenever the segment is absorbed: before, during or after it.
func TestMirroredRowsReadAsPublishedOnes(t *testing.T) {
	t.Parallel()
	type result struct {
		seqs  []segment.Seq
		start segment.Pos
		tail  int
		gone  bool
	}
	now := tiertest.New(t, nil).Clock.Now()
	for _, stream := range []string{"a", "new", "gone", "nobody", ""} {
		for _, c := range []struct {
			from segment.Pos
			b    coldload.Bounds
		}{
			{},
			{from: at(14)},
			{from: at(30)},
			{b: coldload.Bounds{To: at(2)}},
			{b: coldload.Bounds{To: at(14)}},
			{b: coldload.Bounds{Limit: 5}},
			{b: coldload.Bounds{Since: now.Add(1), Until: now.Add(2)}},
			{b: coldload.Bounds{Since: now.Add(time.Hour)}},
		} {
			read := func(absorbAt int) (got result, absorbed bool) {
				x, u := halfMirrored(t)
				u.Mirror(u.Piece(0, 1), u.Piece(0, 3), u.Piece(2, 4), u.Piece(4, 5))
				calls := 0
				r := hooked(t, x, func(string) {
					if calls++; calls == absorbAt {
						u.Publish()
					}
				})
				var err error
				got.seqs, err = seqsOf(t.Context(), r, stream, c.from, c.b)
				if got.gone = errors.Is(err, catalog.ErrNotFound); err == nil && stream != "" {
					got.start, got.tail, err = r.TailStart(t.Context(), stream, c.from, c.b, 10)
				}
				if err != nil && !got.gone {
					t.Fatalf("%q %+v, absorbed at request %d: %v", stream, c, absorbAt, err)
				}
				if got.tail == 0 {
					got.start = segment.Pos{} // any position after the last row will do
				}
				return got, calls >= absorbAt
			}
			want, absorbed := read(1)
			for absorbAt := 2; absorbed; absorbAt++ {
				var got result
				if got, absorbed = read(absorbAt); !slices.Equal(got.seqs, want.seqs) || got.start != want.start || got.tail != want.tail || got.gone != want.gone {
					t.Errorf("%q %+v, absorbed at request %d: %+v, want %+v", stream, c, absorbAt, got, want)
				}
			}
		}
	}
}

func TestDamagedMirrorFailsTheRead(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		damage func(*tiertest.Tier, *tiertest.Unpublished)
		want   error
		at     segment.Seq // no row from here on is returned
	}{
		"corrupt piece": {want: coldload.ErrCorrupt, at: 13, damage: func(_ *tiertest.Tier, u *tiertest.Unpublished) {
			bad := u.Piece(2, 3)
			bad.Data[20]++
			u.Mirror(u.Piece(0, 2), bad, u.Piece(3, 5))
		}},
		"corrupt piece that was sent again": {at: 22, damage: func(_ *tiertest.Tier, u *tiertest.Unpublished) {
			bad := u.Piece(2, 3)
			bad.Data[20]++
			u.Mirror(u.Piece(0, 2), bad, u.Piece(3, 4), u.Piece(0, 5))
		}},
		"missing piece": {want: coldload.ErrLost, at: 13, damage: func(_ *tiertest.Tier, u *tiertest.Unpublished) {
			u.Mirror(u.Piece(0, 2), u.Piece(3, 5))
		}},
		"missing piece with the last rows of a stream": {want: coldload.ErrLost, at: 13, damage: func(_ *tiertest.Tier, u *tiertest.Unpublished) {
			u.Mirror(u.Piece(0, 2), u.Piece(3, 4))
		}},
		"missing key": {want: coldload.ErrCorrupt, at: 7, damage: func(x *tiertest.Tier, u *tiertest.Unpublished) {
			u.Mirror(u.Piece(0, 5))
			x.Delete(mirror.KeyObject(u.Key.ID))
		}},
	} {
		for _, stream := range []string{"a", ""} {
			x, u := halfMirrored(t)
			c.damage(x, u)
			seqs, err := seqsOf(t.Context(), reader(t, x, coldload.Config{}), stream, segment.Pos{}, coldload.Bounds{})
			if last := slices.Max(seqs); !errors.Is(err, c.want) || last >= c.at || last < c.at-4 {
				t.Errorf("%s, stream %q: rows %v, then %v; want %v at %d", name, stream, seqs, err, c.want, c.at)
			}
		}
	}
}

func TestKeyOfAbsorbedPiecesMayBeDeleted(t *testing.T) {
	t.Parallel()
	x, u := halfMirrored(t)
	u.Mirror(u.Piece(0, 5))
	x.Delete(mirror.KeyObject(u.Key.ID))
	reads := 0
	got, err := collect(t.Context(), hooked(t, x, func(verb string) {
		if verb != "ReadMirror" {
			return
		}
		if reads++; reads == 2 {
			u.Publish()
		}
	}), "a", segment.Pos{}, segment.Pos{})
	if err != nil {
		t.Fatal(err)
	}
	same(t, got, x.Rows["a"])
}

// The piece has rows of the stream, but only before the read's start, so the stream's last row does
// not show that the piece was absorbed.
func TestAbsorbedPieceWithoutWantedRowsIsNotDamage(t *testing.T) {
	t.Parallel()
	x, u := halfMirrored(t)
	u.Mirror(u.Piece(0, 5))
	x.Delete(mirror.KeyObject(u.Key.ID))
	reads := 0
	r := hooked(t, x, func(verb string) {
		if verb != "ReadMirror" {
			return
		}
		if reads++; reads == 2 {
			u.Publish()
		}
	})
	if seqs, err := seqsOf(t.Context(), r, "new", at(13), coldload.Bounds{}); err != nil || len(seqs) > 0 {
		t.Fatalf("a read after the last row returned %v: %v", seqs, err)
	}
}

func TestSlowReadOfMirroredRowsNoticesADelete(t *testing.T) {
	t.Parallel()
	x, u := halfMirrored(t)
	u.Mirror(u.Piece(0, 5))
	var last error
	for row, err := range reader(t, x, coldload.Config{}).Rows(t.Context(), "a", at(7), segment.Pos{}) {
		if last = err; row.Seq > 9 {
			t.Fatalf("row %d was returned after its delete", row.Seq)
		}
		if row.Seq == 9 {
			u.Publish()
			if _, err := x.Catalog.DeleteStream(t.Context(), "a"); err != nil {
				t.Fatal(err)
			}
			x.Clock.Advance(2 * time.Second)
		}
	}
	if !errors.Is(last, coldload.ErrDeleted) {
		t.Fatalf("the read ended with %v", last)
	}
}

func TestUnusedMirrorCostsNoRequest(t *testing.T) {
	t.Parallel()
	x, _ := threeSlots(t, nil)
	var requests []string
	r := hooked(t, x, func(verb string) { requests = append(requests, verb) })
	if _, err := seqsOf(t.Context(), r, "a", segment.Pos{}, coldload.Bounds{}); err != nil || !slices.Equal(requests, []string{"Plan", "GetState"}) { // the second checks for erasures
		t.Fatalf("a read made the requests %v: %v", requests, err)
	}
	if _, err := seqsOf(t.Context(), r, "", segment.Pos{}, coldload.Bounds{}); err != nil || slices.Contains(requests, "ReadMirror") {
		t.Fatalf("a scan made the requests %v: %v", requests, err)
	}
}
