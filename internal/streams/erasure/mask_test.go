package erasure

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/segment"
)

var maskChain = segment.Chain{Epoch: 1}

func seqsOf(seqs ...segment.Seq) Seqs {
	var b SeqsBuilder
	for _, seq := range seqs {
		b.Add(seq)
	}
	return b.Seqs()
}

// spaced returns n seqs that are a step apart.
func spaced(first, step segment.Seq, n int) Seqs {
	var b SeqsBuilder
	for i := range segment.Seq(n) {
		b.Add(first + i*step)
	}
	return b.Seqs()
}

func commitRows(t *testing.T, state catalog.StateStore, entries ...Entry) Prepared {
	t.Helper()
	p, err := Prepare(t.Context(), state, entries)
	if err != nil {
		t.Fatal(err)
	}
	if len(p.Changes) > 0 {
		if _, err := state.UpdateState(t.Context(), p.Changes...); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

func rowsOf(stream string, seqs Seqs) Entry {
	return Entry{Chain: maskChain, Stream: TagOf(stream), Seqs: seqs}
}

func TestSeqsAgreeWithASet(t *testing.T) {
	const end = 400
	rng := rand.New(rand.NewPCG(1, 2))
	random := func() (s Seqs, has [end]bool) {
		var b SeqsBuilder
		density := rng.Float64()
		for seq := segment.Seq(1); seq < end-1; seq++ {
			if has[seq] = rng.Float64() < density; has[seq] {
				b.Add(seq)
			}
		}
		return b.Seqs(), has
	}
	for range 50 {
		a, inA := random()
		b, inB := random()
		var decoded Seqs
		text, _ := a.MarshalText()
		if err := decoded.UnmarshalText(text); err != nil {
			t.Fatal(err)
		}
		union, without, filter, count := a.Union(b), a.Without(b), a.Filter(), uint64(0)
		for seq := range segment.Seq(end) {
			got := []bool{decoded.Has(seq), filter.Has(seq), union.Has(seq), without.Has(seq), a.Overlaps(seq, seq+2)}
			want := []bool{inA[seq], inA[seq], inA[seq] || inB[seq], inA[seq] && !inB[seq], slices.Contains(inA[seq:min(seq+3, end)], true)}
			if !slices.Equal(got, want) {
				t.Fatalf("seq %d: got %v, want %v", seq, got, want)
			}
			if inA[seq] {
				count++
			}
		}
		if back := segment.Seq(rng.IntN(end)); filter.Has(back) != inA[back] || a.Count() != count {
			t.Fatalf("the filter is wrong at the earlier seq %d, or %d seqs are not %d", back, a.Count(), count)
		}
	}
}

func FuzzPage(f *testing.F) {
	e := Entry{Stream: 7, Seqs: seqsOf(1, 2, 3, 900), Serial: 4, At: time.UnixMicro(5), Restored: true}
	f.Add(e.appendTo(e.appendTo([]byte{pageVersion})))
	f.Add(e.appendTo([]byte{pageVersion})[:14])
	f.Fuzz(func(t *testing.T, page []byte) {
		entries, ok := decodePage(maskChain, page)
		if !ok {
			return
		}
		again := []byte{pageVersion}
		for _, e := range entries {
			again = e.appendTo(again)
			if !MaskOf(entries).OfTag(e.Stream).Has(e.Seqs.Last()) {
				t.Fatalf("the mask lacks seq %d", e.Seqs.Last())
			}
		}
		if !bytes.Equal(again, page) {
			t.Fatalf("%x is encoded as %x", page, again)
		}
	})
}

func TestCommitsAddOnlyNewRows(t *testing.T) {
	cat := memory.New(memory.Options{})
	large := spaced(10, 300, 100_000)
	for i, c := range []struct {
		entries []Entry
		rows    uint64
		serial  uint64
		changes int
	}{
		{[]Entry{rowsOf("a", seqsOf(1, 2)), rowsOf("b", seqsOf(4)), rowsOf("a", seqsOf(2, 3))}, 4, 1, 2},
		{[]Entry{rowsOf("a", seqsOf(3))}, 0, 1, 0},
		{[]Entry{rowsOf("a", seqsOf(3, 5))}, 1, 2, 2}, // it extends the page
		{[]Entry{rowsOf("c", large)}, 100_000, 3, 5},
	} {
		if p := commitRows(t, cat, c.entries...); p.Rows != c.rows || p.Serial != c.serial || len(p.Changes) != c.changes {
			t.Fatalf("commit %d: %d rows, serial %d, %d changes", i, p.Rows, p.Serial, len(p.Changes))
		}
	}
	mask, err := NewCache(cat).Mask(t.Context(), maskChain)
	if err != nil || mask.Of("a").Count() != 4 || !bytes.Equal(mask.Of("c").data, large.data) || mask.Has("a", 4) || !mask.Has("b", 4) {
		t.Fatalf("the mask is wrong: %v", err)
	}
	records, _ := catalog.AllState(t.Context(), cat, PageKeys)
	state := map[string][]byte{}
	for _, r := range records {
		if state[r.Key] = r.Value; len(r.Value) > maxPageBytes {
			t.Errorf("page %s has %d bytes", r.Key, len(r.Value))
		}
	}
	head, _ := LoadHead(t.Context(), cat)
	if want, _ := json.Marshal(head); Restore(state) != nil || !bytes.Equal(state[HeadKey], want) {
		t.Fatalf("the restored head is %s, want %s", state[HeadKey], want)
	}
}

func TestConcurrentCommitsConflict(t *testing.T) {
	cat := memory.New(memory.Options{})
	late, _ := Prepare(t.Context(), cat, []Entry{{Chain: segment.Chain{Epoch: 2}, Seqs: seqsOf(1)}})
	commitRows(t, cat, rowsOf("a", seqsOf(1)))
	if _, err := cat.UpdateState(t.Context(), late.Changes...); !errors.Is(err, catalog.ErrConflict) {
		t.Fatalf("got %v, want a conflict", err)
	}
}

func TestMillionRowsAreSmall(t *testing.T) {
	var entries []Entry
	for i := range 20_000 {
		entries = append(entries, rowsOf(strconv.Itoa(i), spaced(segment.Seq(i+1), 20_000, 50)))
	}
	if p := commitRows(t, memory.New(memory.Options{}), entries...); p.Rows != 1_000_000 || p.Bytes > 4<<20 {
		t.Fatalf("%d rows take %d bytes", p.Rows, p.Bytes)
	}
}

func TestBoundDropsOnlyOldRewrittenPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cat := memory.New(memory.Options{})
		commitRows(t, cat, rowsOf("a", seqsOf(1)))
		commitRows(t, cat, Entry{Chain: segment.Chain{Epoch: 2}, Seqs: seqsOf(1)})
		full := catalog.StateChange{Key: HeadKey, Value: []byte(`{"serial":2,"bytes":` + strconv.Itoa(maxBytes) + `}`), Expect: catalog.AnyVersion}
		if _, err := cat.UpdateState(t.Context(), full); err != nil {
			t.Fatal(err)
		}
		if _, err := Prepare(t.Context(), cat, []Entry{rowsOf("a", seqsOf(2))}); !errors.Is(err, ErrTooMany) {
			t.Fatalf("got %v, want ErrTooMany", err)
		}
		if young, err := PrepareDrop(t.Context(), cat, 2); err != nil || len(young) > 0 {
			t.Fatalf("young pages: %v, %v", young, err)
		}
		time.Sleep(keptFor + time.Second)
		changes, err := PrepareDrop(t.Context(), cat, 1)
		if err != nil || len(changes) != 2 || !strings.HasPrefix(changes[0].Key, chainKeys(maskChain)) || !bytes.Contains(changes[1].Value, []byte("dropped")) {
			t.Fatalf("got %v, %v; want the first page and the head", changes, err)
		}
	})
}

// slowHead counts the queries of the head, and responds a delay after reading it.
type slowHead struct {
	catalog.StateStore
	queries atomic.Int64
	delay   time.Duration
	err     error
}

func (s *slowHead) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	s.queries.Add(1)
	if s.err != nil {
		return catalog.StateRecord{}, s.err
	}
	defer time.Sleep(s.delay)
	return s.StateStore.GetState(ctx, key)
}

func TestCacheIsAtMostALeaseOld(t *testing.T) {
	for _, delay := range []time.Duration{time.Millisecond, 3 * Lease} {
		synctest.Test(t, func(t *testing.T) {
			cat := memory.New(memory.Options{})
			state := &slowHead{StateStore: cat, delay: delay}
			cache, began := NewCache(state), time.Now()
			var reads sync.WaitGroup
			for i := range 100 {
				if i == 31 {
					commitRows(t, cat, rowsOf("a", seqsOf(1)))
				}
				reads.Go(func() {
					if mask, err := cache.Mask(t.Context(), maskChain); err != nil || i > 41 && !mask.Has("a", 1) {
						t.Errorf("delay %v: read %d misses the erasure: %v", delay, i, err)
					}
				})
				time.Sleep(Lease / 10)
			}
			reads.Wait()
			if n := state.queries.Load(); n > 1+int64(time.Since(began)/refreshAfter) {
				t.Errorf("delay %v: %d queries in %v", delay, n, time.Since(began))
			}
			time.Sleep(Lease + 1)
			state.err = catalog.ErrUnavailable
			if _, err := cache.Mask(t.Context(), maskChain); !errors.Is(err, catalog.ErrUnavailable) {
				t.Errorf("got %v during an outage", err)
			}
		})
	}
}

func TestUnreadableMaskFailsReads(t *testing.T) {
	for _, key := range []string{HeadKey, pageKey(maskChain, 1, 0)} {
		cat := memory.New(memory.Options{})
		commitRows(t, cat, rowsOf("a", seqsOf(1)))
		if _, err := cat.UpdateState(t.Context(), catalog.StateChange{Key: key, Expect: catalog.AnyVersion}); err != nil {
			t.Fatal(err)
		}
		if _, err := NewCache(cat).Mask(t.Context(), maskChain); !errors.Is(err, catalog.ErrCorrupt) || !strings.Contains(err.Error(), key) {
			t.Errorf("an empty %s: %v", key, err)
		}
	}
}

// A restore reads a snapshot's records and the surviving catalog's, in either order.
func TestOlderRecordsAreOutdated(t *testing.T) {
	cat := memory.New(memory.Options{})
	older, newer := commitRows(t, cat, rowsOf("a", seqsOf(1))), commitRows(t, cat, rowsOf("a", seqsOf(5)))
	for i, old := range older.Changes {
		current := newer.Changes[i].Value
		if !IsOutdated(old.Key, old.Value, current) || IsOutdated(old.Key, current, old.Value) || IsOutdated(old.Key, old.Value, nil) {
			t.Errorf("the versions of %s are not ordered", old.Key)
		}
	}
}
