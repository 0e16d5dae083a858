package coldload_test

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/streams/selection"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// chunkScan collects the rows of scans that have no order between streams.
type chunkScan struct {
	t      *testing.T
	x      *tiertest.Tier
	reader *coldload.Reader
	ahead  selection.Ahead
	rows   []coldload.ShardRow
	counts map[string]int
}

func newChunkScan(t *testing.T, x *tiertest.Tier, c catalog.Catalog, cfg coldload.Config) *chunkScan {
	r, err := coldload.New(c, x.Classes, cfg)
	check(t, err)
	return &chunkScan{t: t, x: x, reader: r, ahead: selection.Ahead{Progress: &selection.Progress{}}, counts: map[string]int{}}
}

// run continues until accept refuses a row. Each row must be the next one of its stream.
func (s *chunkScan) run(accept func() bool) (ended bool, _ error) {
	defer s.ahead.Close()
	b := coldload.Bounds{Streams: series{allSpans{}, &s.ahead}}
	for row, err := range s.reader.ScanWithin(s.t.Context(), s.x.Chain, s.ahead.Progress.Next, b) {
		if err != nil || !accept() {
			return false, err
		}
		if rest := s.x.Rows[row.Stream][s.counts[row.Stream]:]; len(rest) == 0 || rest[0].Seq != row.Seq {
			s.t.Fatalf("row %d is not the next one of stream %s", row.Seq, row.Stream)
		}
		s.counts[row.Stream]++
		row.Row = row.Clone()
		s.rows = append(s.rows, row)
	}
	return true, nil
}

func (s *chunkScan) wantAll() {
	s.t.Helper()
	slices.SortFunc(s.rows, func(a, b coldload.ShardRow) int { return cmp.Compare(a.Seq, b.Seq) })
	sameScan(s.t, s.rows, chainRows(s.x, 0, nil))
}

// streamOrder joins the names of the rows' streams.
func (s *chunkScan) streamOrder() string {
	var names []byte
	for _, row := range s.rows {
		names = append(names, row.Stream...)
	}
	return string(names)
}

func acceptAll() bool { return true }

func alternating(x *tiertest.Tier, rows int) {
	a, b := tiertest.Write{Stream: "a", Rows: rows, Size: 20}, tiertest.Write{Stream: "b", Rows: rows, Size: 20}
	x.Slot(a, b, a, b)
}

func TestScanYieldsWholeChunks(t *testing.T) {
	x := tiertest.New(t, nil)
	alternating(x, 1)
	for inOrderBytes, want := range map[int64]string{0: "aabb", 1 << 20: "abab"} {
		s := newChunkScan(t, x, x.Catalog, coldload.Config{})
		s.ahead.Progress.InOrderBytes = inOrderBytes
		_, err := s.run(acceptAll)
		check(t, err)
		if got := s.streamOrder(); got != want {
			t.Errorf("in order below %d bytes: got %s, want %s", inOrderBytes, got, want)
		}
	}
}

// By chunk, the scan would take a step for every 64 seqs of the hole.
func TestScanMergesAroundALongHole(t *testing.T) {
	for _, c := range []struct {
		hole uint64
		want string
	}{{100, "aaabb"}, {1 << 26, "ababa"}, {1 << 47, "ababa"}} {
		x := tiertest.New(t, nil)
		a, b := tiertest.Write{Stream: "a", Rows: 1, Size: 20}, tiertest.Write{Stream: "b", Rows: 1, Size: 20}
		afterHole := a
		afterHole.Hole = c.hole
		x.Slot(a, b, a, b, afterHole)
		s := newChunkScan(t, x, x.Catalog, coldload.Config{})
		_, err := s.run(acceptAll)
		check(t, err)
		if got := s.streamOrder(); got != c.want {
			t.Fatalf("with a hole of %d: got %s, want %s", c.hole, got, c.want)
		}
		s.wantAll()
	}
}

// Restarts and compactions change the chunks, the stretches and whether rows are merged.
func TestScanByChunkYieldsEachRowOnce(t *testing.T) {
	effort.Long(t)
	for seed := range uint64(30) {
		rng, x := rand.New(rand.NewPCG(seed, 0)), tiertest.New(t, nil)
		for range 1 + rng.IntN(8) {
			writes := make([]tiertest.Write, 1+rng.IntN(30))
			for i := range writes {
				writes[i] = tiertest.Write{Stream: strconv.Itoa(rng.IntN(6)), Rows: 1 + rng.IntN(5), Size: 20 << rng.IntN(11)}
			}
			x.Slot(writes...)
		}
		s := newChunkScan(t, x, x.Catalog, coldload.Config{MemoryBytes: 1 << 20, ScanRefs: 2 + rng.IntN(20), PlanRefs: 4})
		untilCompaction := rng.IntN(100)
		for ended := false; !ended; {
			s.ahead.Progress.InOrderBytes = rng.Int64N(2) << 20
			var err error
			ended, err = s.run(func() bool {
				if untilCompaction--; untilCompaction == 0 {
					x.Settle(1 << rng.IntN(24))
					x.TrimSlots()
				}
				return rng.IntN(40) != 0
			})
			check(t, err)
		}
		s.wantAll()
	}
}

// editedRefs changes the first listing of a chain's refs.
type editedRefs struct {
	catalog.Catalog
	edit func([]catalog.Ref) []catalog.Ref
}

func (c *editedRefs) ChainRefs(ctx context.Context, chain segment.Chain, from segment.Seq, limit int) ([]catalog.Ref, error) {
	refs, err := c.Catalog.ChainRefs(ctx, chain, from, limit)
	if c.edit != nil {
		refs, c.edit = c.edit(refs), nil
	}
	return refs, err
}

func TestScanByChunkRepeatsATornListing(t *testing.T) {
	x := tiertest.New(t, nil)
	for range 3 {
		alternating(x, 3)
	}
	scan := func(edit func([]catalog.Ref) []catalog.Ref) {
		s := newChunkScan(t, x, &editedRefs{x.Catalog, edit}, coldload.Config{})
		_, err := s.run(acceptAll)
		check(t, err)
		s.wantAll()
	}
	for i := range 6 {
		missing := func(refs []catalog.Ref) []catalog.Ref { return slices.Delete(refs, i, i+1) }
		scan(missing)
	}
	replaced, err := x.Catalog.ChainRefs(t.Context(), x.Chain, 0, 2)
	check(t, err)
	x.Settle(1)
	scan(func(refs []catalog.Ref) []catalog.Ref { return slices.Concat(replaced, refs) })
}

func TestScanByChunkStopsAtALoss(t *testing.T) {
	x := tiertest.New(t, nil)
	alternating(x, 3)
	x.Settle(1)
	x.TrimSlots()
	loseChunks(t, x, "b")
	s := newChunkScan(t, x, x.Catalog, coldload.Config{})
	if _, err := s.run(acceptAll); !errors.Is(err, coldload.ErrLost) || len(s.rows) != 3 {
		t.Errorf("got %d rows and %v, want the 3 rows before the loss", len(s.rows), err)
	}
}

func TestScanByChunkReadsASmallObjectWithItsFooter(t *testing.T) {
	var gets atomic.Int64
	x := tiertest.New(t, func(d objstore.Driver) objstore.Driver {
		return faultstore.Wrap(d, func(c faultstore.Call) (none faultstore.Fault) {
			if c.Op == objstore.OpGet {
				gets.Add(1)
			}
			return none
		})
	})
	for range 2 {
		x.Slot(tiertest.Write{Stream: "a", Rows: 900, Size: 1000}, tiertest.Write{Stream: "b", Rows: 900, Size: 1000})
	}
	x.Settle(1)
	gets.Store(0)
	s := newChunkScan(t, x, x.Catalog, coldload.Config{})
	_, err := s.run(acceptAll)
	check(t, err)
	s.wantAll()
	refs, err := x.Catalog.ChainRefs(t.Context(), x.Chain, 0, 10)
	check(t, err)
	if refs[0].Chunks < 2 || gets.Load() != 2 {
		t.Errorf("%d GETs for two objects of %d chunks, want one each", gets.Load(), refs[0].Chunks)
	}
}
