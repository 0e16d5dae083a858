package coldload

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/selection"
)

// selectedRefBytes is about what a ref costs while it is merged.
const selectedRefBytes = 768

// maxRefs is how many refs a stretch may have. Objects are sorted by stream and stretches by seq, so
// a pack is downloaded once for each stretch that it spans. A scan of selected streams avoids that
// as far as its memory allows.
func (sc *scan) maxRefs() int { return max(sc.reader.cfg.ScanRefs, sc.selectedRefs) }

// nextPageRefs lets the pages of a long listing grow, while they stay small compared with a stretch.
func (sc *scan) nextPageRefs(limit int) int {
	return max(limit, min(2*limit, sc.maxRefs()/32, sc.reader.bulkPage()))
}

// gapBytes is the largest gap within one GET. Selected streams are adjacent in an object, so a gap
// has chunks that fillGaps takes along.
func (sc *scan) gapBytes() int64 {
	if sc.only != nil {
		return sc.reader.cfg.GapBytes
	}
	return min(sc.reader.cfg.GapBytes, scanGapBytes)
}

// eachStream calls f for the catalog's streams, or for the selected ones.
func (sc *scan) eachStream(ctx context.Context, f func(*catalog.Stream)) error {
	if sc.only != nil {
		return sc.only.Each(ctx, f)
	}
	for after := ""; ; {
		page, err := sc.reader.catalog.Streams(ctx, after, sc.reader.bulkPage())
		if err != nil {
			return err
		}
		for i := range page {
			f(&page[i])
			after = page[i].Name
		}
		if len(page) < sc.reader.bulkPage() {
			return nil
		}
	}
}

// tailBytes returns the length of the first read of each footer that refs need. A selection that allows
// no unwanted bytes guesses only a small share of what it reads of the object, and may take a second GET.
func (sc *scan) tailBytes(refs []*catalog.Ref) func(*catalog.Ref) int64 {
	const shortTailBytes, guessedShare = 1 << 10, 16
	if sc.spans == nil || sc.spans.GapBytes() != 0 {
		return sc.times.tailBytes
	}
	wantedBytes := map[string]int64{}
	for _, ref := range refs {
		if ref.First >= sc.next {
			wantedBytes[ref.Key] += ref.Stored
		}
	}
	return func(ref *catalog.Ref) int64 {
		if ref.Kind == catalog.RefStream {
			return tailBytesOf(ref)
		}
		return min(max(wantedBytes[ref.Key]/guessedShare, shortTailBytes), tailBytesOf(ref))
	}
}

func spanOf(ref *catalog.Ref) selection.Span {
	return selection.Span{Stream: ref.Stream, First: ref.First, Last: ref.Last, MinTime: ref.MinTime, MaxTime: ref.MaxTime}
}

func (p *piece) span() selection.Span {
	return selection.Span{Stream: p.ref.Stream, First: p.first(), Last: p.last(), MinTime: p.chunk.MinTime, MaxTime: p.chunk.MaxTime}
}

// splitAtGaps splits the ranges of which more than a tenth is unwanted, at gaps longer than gapBytes.
func splitAtGaps(groups []group, gapBytes int64) (split []group) {
	for _, g := range groups {
		unwanted := g.length
		for i := range g.pieces {
			unwanted -= g.pieces[i].chunk.Stored
		}
		if unwanted <= g.length/10 {
			split = append(split, g)
			continue
		}
		slices.SortFunc(g.pieces, func(a, b piece) int { return cmp.Compare(a.chunk.Offset, b.chunk.Offset) })
		split = append(split, coalesce(g.pieces, gapBytes, math.MaxInt64, math.MaxInt64)...)
	}
	return split
}
