package reap_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/orphan"
	"github.com/strandline/strandline/reap"
	"github.com/strandline/strandline/segment"
)

// journal is a chain's trim records as they stand, by number.
func journal(t *testing.T, x *tiertest.Tier) map[uint64]*segment.TrimRecord {
	t.Helper()
	out := map[uint64]*segment.TrimRecord{}
	for info, err := range x.Store.List(t.Context(), segment.TrimPrefix(x.Chain), "") {
		if err != nil {
			t.Fatal(err)
		}
		body, _, err := x.Store.ReadAll(t.Context(), info.Key, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		rec, err := segment.DecodeTrim(body)
		if err != nil {
			t.Fatal(err)
		}
		out[rec.N] = rec
	}
	return out
}

// record puts one trim record and moves the chain's number past it.
func record(t *testing.T, x *tiertest.Tier, n uint64, name string, seq segment.Seq, deleted bool) {
	t.Helper()
	putRecord(t, x, n, name, seq, deleted)
	if err := x.Catalog.AdvanceJournal(t.Context(), x.Chain, n); err != nil {
		t.Fatal(err)
	}
}

func putRecord(t *testing.T, x *tiertest.Tier, n uint64, name string, seq segment.Seq, deleted bool) {
	t.Helper()
	body, err := segment.EncodeTrim(&segment.TrimRecord{
		Epoch: x.Chain.Epoch, Shard: x.Chain.Shard, N: n,
		Streams: []segment.StreamTrim{{Name: name, LiveFrom: segment.Pos{Epoch: 1, Seq: seq}, Deleted: deleted}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := x.Store.PutOnce(t.Context(), segment.TrimKey(x.Chain, n), body, nil); err != nil {
		t.Fatal(err)
	}
}

func TestFoldDoesNotFreeARecordNumber(t *testing.T) {
	x := tiertest.New(t, nil)
	const last = 64
	for n := uint64(1); n < last; n++ {
		record(t, x, n, "s", segment.Seq(n), false)
	}
	putRecord(t, x, last, "s", last, false) // its writer crashed before it told the catalog
	trimmer := reap.NewTrimmer(x.Catalog, x.Classes, orphan.NewDeleter(x.Classes), 0)
	for range 2 {
		if _, err := trimmer.Fold(t.Context(), x.Chain); err != nil {
			t.Fatal(err)
		}
		x.Clock.Advance(tiertest.ReadGrace + time.Second)
	}
	if journal(t, x)[last] != nil {
		t.Fatal("the last record was not folded")
	}
	row, err := x.Catalog.Chain(t.Context(), x.Chain)
	if err != nil || row.TrimJournal <= last {
		t.Errorf("the next record gets number %d, although %d was deleted: %v", row.TrimJournal, last, err)
	}
}

// TestFoldJournal: many trim records become one snapshot that says all of them; they
// go a grace later, no sooner; and nothing is folded twice.
func TestFoldJournal(t *testing.T) {
	x := tiertest.New(t, nil)
	trimmer := reap.NewTrimmer(x.Catalog, x.Classes, orphan.NewDeleter(x.Classes), 0)
	fold := func() reap.FoldReport {
		t.Helper()
		r, err := trimmer.Fold(t.Context(), x.Chain)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	row, err := x.Catalog.Chain(t.Context(), x.Chain)
	if err != nil {
		t.Fatal(err)
	}
	first := row.TrimJournal
	const n = 63
	for i := range uint64(n) {
		record(t, x, first+i, fmt.Sprintf("s%d", i%10), segment.Seq(100+i), i == n-1)
	}
	if r := fold(); r != (reap.FoldReport{Records: n}) {
		t.Fatalf("one record short of a snapshot: %+v", r)
	}
	record(t, x, first+n, "s0", 7, false) // an older position, journaled late, lowers nothing
	if r := fold(); r.Folded != n+1 || r.Deleted != 0 {
		t.Fatalf("%+v", r)
	}
	snap := journal(t, x)[first+n+1]
	if snap == nil || !snap.Snapshot || len(snap.Streams) != 10 {
		t.Fatalf("no snapshot behind the records: %+v", snap)
	}
	for _, s := range snap.Streams {
		var i segment.Seq
		if _, err := fmt.Sscanf(s.Name, "s%d", &i); err != nil {
			t.Fatal(err)
		}
		want := 100 + 50 + i // the last time that it was trimmed
		if i < 3 {
			want += 10
		}
		if s.LiveFrom.Seq != want || s.Deleted != (i == 2) {
			t.Errorf("%s: live from %d, deleted %v; want %d", s.Name, s.LiveFrom.Seq, s.Deleted, want)
		}
	}
	if r := fold(); r.Folded+r.Deleted != 0 {
		t.Fatalf("within the grace: %+v", r)
	}
	record(t, x, first+n+2, "t", 1, false)
	x.Clock.Advance(tiertest.ReadGrace + time.Second)
	if r := fold(); r.Deleted != n+1 || r.Folded != 0 {
		t.Fatalf("a grace later: %+v", r)
	}
	if left := journal(t, x); len(left) != 2 || left[first+n+1] == nil || left[first+n+2] == nil {
		t.Fatalf("%d records are left", len(left))
	}
}

// TestFoldLosesToAWalk: a walk that took the number of the snapshot is not forgotten.
func TestFoldLosesToAWalk(t *testing.T) {
	x := tiertest.New(t, nil)
	row, err := x.Catalog.Chain(t.Context(), x.Chain)
	if err != nil {
		t.Fatal(err)
	}
	first := row.TrimJournal
	for i := range uint64(64) {
		record(t, x, first+i, "s", segment.Seq(100+i), false)
	}
	// The walk moved the row past the next number; its record is still on its way.
	if err := x.Catalog.AdvanceJournal(t.Context(), x.Chain, first+64); err != nil {
		t.Fatal(err)
	}
	r, err := reap.NewTrimmer(x.Catalog, x.Classes, orphan.NewDeleter(x.Classes), 0).Fold(t.Context(), x.Chain)
	if err != nil || r.Folded != 0 {
		t.Fatalf("%+v, %v", r, err)
	}
	if got := len(journal(t, x)); got != 64 {
		t.Fatalf("%d records", got)
	}
}

// A journal with more streams than fit in memory is split, and keeps the highest trim of each.
func TestFoldSplitsALargeJournal(t *testing.T) {
	t.Parallel()
	const streams, part = 95, 10
	x := tiertest.New(t, nil)
	for i := range 2 * streams {
		record(t, x, uint64(i+1), fmt.Sprint("s", i*7%streams), segment.Seq(100-i/streams), false)
	}
	trimmer := reap.NewTrimmer(x.Catalog, x.Classes, orphan.NewDeleter(x.Classes), 0)
	trimmer.SetFoldLimits(30, part)
	for _, want := range []int{2 * streams, 0} {
		if r, err := trimmer.Fold(t.Context(), x.Chain); err != nil || r.Folded != want || r.Deleted != want {
			t.Fatalf("%+v, %v; want %d folded", r, err, want)
		}
	}
	left, seen := journal(t, x), map[string]bool{}
	for _, rec := range left {
		if rec.Snapshot || len(rec.Streams) > part {
			t.Errorf("record %d: snapshot %t, %d streams", rec.N, rec.Snapshot, len(rec.Streams))
		}
		for _, s := range rec.Streams {
			if seen[s.Name] || s.LiveFrom.Seq != 100 {
				t.Errorf("%+v is repeated or not the highest trim", s)
			}
			seen[s.Name] = true
		}
	}
	if len(left) != 10 || len(seen) != streams {
		t.Fatalf("%d records with %d streams", len(left), len(seen))
	}
}

func TestFoldOvertakesWalks(t *testing.T) {
	t.Parallel()
	x := tiertest.New(t, nil)
	for n := range uint64(128) {
		record(t, x, n+1, "s", segment.Seq(100+n), false)
	}
	if err := x.Catalog.AdvanceJournal(t.Context(), x.Chain, 129); err != nil {
		t.Fatal(err)
	}
	r, err := reap.NewTrimmer(x.Catalog, x.Classes, orphan.NewDeleter(x.Classes), 0).Fold(t.Context(), x.Chain)
	if left := journal(t, x); err != nil || len(left) != 1 || left[130].Streams[0].LiveFrom.Seq != 227 {
		t.Fatalf("%+v, %v, %d records", r, err, len(left))
	}
}

func TestFoldContinuesAroundACorruptRecord(t *testing.T) {
	x := tiertest.New(t, nil)
	record(t, x, 1, "damaged", 7, false)
	for n := uint64(2); n <= 70; n++ {
		record(t, x, n, "s", segment.Seq(n), false)
	}
	corrupt := segment.TrimKey(x.Chain, 1)
	flip := func(b []byte) []byte {
		b[0] ^= 1
		return b
	}
	x.Mem.Tamper(corrupt, flip)
	trimmer := reap.NewTrimmer(x.Catalog, x.Classes, orphan.NewDeleter(x.Classes), 0)
	for range 2 {
		x.Clock.Advance(tiertest.ReadGrace + time.Second)
		if _, err := trimmer.Fold(t.Context(), x.Chain); !errors.Is(err, segment.ErrCorrupt) {
			t.Fatalf("the fold reports %v", err)
		}
	}
	if keys := x.Keys(segment.KeyTrim); len(keys) != 2 || !slices.Contains(keys, corrupt) {
		t.Fatalf("the records are %v, want the corrupt one and one for all others", keys)
	}
	x.Mem.Tamper(corrupt, flip)
	if _, err := trimmer.Fold(t.Context(), x.Chain); err != nil {
		t.Fatal(err)
	}
	trims := map[string]segment.Seq{}
	for _, r := range journal(t, x) {
		for _, s := range r.Streams {
			trims[s.Name] = s.LiveFrom.Seq
		}
	}
	if trims["damaged"] != 7 || trims["s"] != 70 {
		t.Errorf("after the repair, the trims are %v", trims)
	}
}
