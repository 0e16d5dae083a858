package exportsource

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

const (
	// stripeChunks is the least length of a stripe. Two parts download the chunk at its end.
	stripeChunks = 4
	// openings is how many gaps a split leaves between its ranges, besides those between parts.
	openings = 256
)

// streamSize sums up a stream's refs.
type streamSize struct {
	name                string
	rows, seqs          uint64
	raw, stored, chunks int64
	last                segment.Pos
}

// NewSplit divides the query's current rows evenly. It reads only the catalog.
func (s *Source) NewSplit(ctx context.Context, q Query, parts int) (*Split, error) {
	if parts < 1 {
		return nil, fmt.Errorf("cannot export in %d parts; check --part", parts)
	}
	q.Split = nil
	r, err := s.begin(ctx, q, &Cursor{})
	if err != nil {
		return nil, err
	}
	if err := r.startCursor(ctx); err != nil {
		return nil, err
	}
	split := &Split{Parts: 1}
	if parts > 1 {
		sizes, err := r.measure(ctx)
		if err != nil {
			return nil, err
		}
		split = planSplit(sizes, parts)
	}
	split.Empty = len(r.streams) == 0
	if len(split.Stripes) > 0 { // a late part can have the tombstones for the records of another
		r.needTombstones()
	}
	split.Start, err = json.Marshal(r.cursor)
	return split, err
}

// measure returns the streams' sizes by name. A concurrent compaction can only affect the balance.
func (r *run) measure(ctx context.Context) ([]*streamSize, error) {
	sizes := map[string]*streamSize{}
	add := func(ref *catalog.Ref) {
		if ref.MaxTime < r.minTime {
			return
		}
		if sizes[ref.Stream] == nil {
			sizes[ref.Stream] = &streamSize{name: ref.Stream}
		}
		sizes[ref.Stream].add(ref)
	}
	for _, c := range r.chains {
		if err := c.eachRef(ctx, add); err != nil {
			return nil, err
		}
	}
	byName := func(a, b *streamSize) int { return cmp.Compare(a.name, b.name) }
	return slices.SortedFunc(maps.Values(sizes), byName), nil
}

func (s *streamSize) add(ref *catalog.Ref) {
	before := ref.First - 1
	if s.last.Epoch == ref.Epoch {
		before = s.last.Seq
	}
	s.seqs += uint64(ref.Last - before)
	s.rows += ref.Rows
	s.raw += ref.Bytes
	s.stored += ref.Stored
	s.chunks += int64(ref.Chunks)
	s.last = ref.LastPos()
}

// stripeWidth returns 0 for a stream that is too small to divide. It allows for the chunks that compaction will make.
func (s *streamSize) stripeWidth(parts int64) segment.Seq {
	compacted := max(s.stored/segment.ChunkReadTarget, s.raw/segment.ChunkStoredTarget)
	stripes := min(s.chunks, compacted) / stripeChunks
	if stripes > parts { // the same number for each part, and longer ones where there is a choice
		stripes = parts * max(1, stripes/parts/4)
	}
	if stripes < 2 {
		return 0
	}
	return segment.Seq(s.seqs/uint64(stripes) + 1)
}

// planSplit takes streams in the order of their names.
func planSplit(streams []*streamSize, parts int) *Split {
	split := &Split{Parts: parts, Stripes: map[string]segment.Seq{}}
	var total, unstriped, before uint64
	for _, s := range streams {
		total += s.rows
	}
	var whole []*streamSize
	for _, s := range streams {
		large := s.rows > total/uint64(2*parts)
		if width := s.stripeWidth(int64(parts)); large && width != 0 {
			split.Stripes[s.name] = width
			continue
		}
		whole = append(whole, s)
		unstriped += s.rows
	}
	opens := groupStarts(whole)
	for i, s := range whole {
		middle := (float64(before) + float64(s.rows)/2) / float64(max(unstriped, 1))
		part := min(1+int(middle*float64(parts)), parts)
		before += s.rows
		if last := len(split.Ranges) - 1; last >= 0 && split.Ranges[last].Part == part && !opens[i] {
			split.Ranges[last].Last = s.name
		} else {
			split.Ranges = append(split.Ranges, nameRange{First: s.name, Last: s.name, Part: part})
		}
	}
	return split
}

// groupStarts returns the indexes of the names that differ earliest from their predecessor. Names that
// grow with time, such as logs/web/2027-01-02, are added there, and must not all go to one part.
func groupStarts(streams []*streamSize) map[int]bool {
	common := make([]int, len(streams))
	var indexes []int
	for i := 1; i < len(streams); i++ {
		a, b := streams[i-1].name, streams[i].name
		for common[i] < min(len(a), len(b)) && a[common[i]] == b[common[i]] {
			common[i]++
		}
		indexes = append(indexes, i)
	}
	slices.SortStableFunc(indexes, func(i, j int) int { return cmp.Compare(common[i], common[j]) })
	starts := map[int]bool{}
	for _, i := range indexes[:min(len(indexes), openings)] {
		starts[i] = true
	}
	return starts
}
