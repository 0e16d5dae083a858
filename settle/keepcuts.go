package settle

import (
	"context"
	"slices"

	"github.com/strandline/strandline/segment"
)

// A writer cuts the chunks of busy interleaved streams to the size that splitInterleaved would give
// them. Joining and cutting them again would be most of the work of settling, so only a sample is
// joined, to check that the cuts cost little compression.

const (
	// sampledCuts is how many consecutive sources make the sample.
	sampledCuts = 2
	// sampleLossPercent is below splitLossPercent, because joining two sources gains about half of what joining all would.
	sampleLossPercent = 2
	// minCutBytes is the least raw size of a source that is kept.
	minCutBytes = 64 << 10
)

// keepOrEncode is encodeItem, but does not join the sources that already have the right size.
func (m *mover) keepOrEncode(ctx context.Context, u *unit, it *item) (out []piece, _ error) {
	isCut := alreadyCut(u, it)
	sample := firstCuts(it.sources(), isCut)
	if sample == nil || !m.cutsAreCheap(ctx, u.member, sample) {
		return m.encodeItem(ctx, u, it)
	}
	for from := 0; from < len(isCut); {
		to := from + 1
		for !isCut[from] && to < len(isCut) && !isCut[to] {
			to++
		}
		pieces, err := m.encodeItem(ctx, u, &item{run: it.run, from: it.from + from, to: it.from + to})
		if err != nil {
			return nil, err
		}
		out, from = append(out, pieces...), to
	}
	return out, nil
}

// alreadyCut reports which sources could stay as they are. It returns nil unless their rows would be
// compressed twice otherwise: once joined, and once more to be cut.
func alreadyCut(u *unit, it *item) []bool {
	sources := it.sources()
	if u.member.dead != nil || len(sources) < sampledCuts {
		return nil
	}
	target := spliceTarget(sources, u.smallest)
	if target == segment.ChunkReadTarget { // the stream is hardly interleaved
		return nil
	}
	var stored int64
	isCut := make([]bool, len(sources))
	for i := range sources {
		s := &sources[i]
		// The writer divides only a chunk of over 3/2 of the target, which it has to estimate.
		rightSize := s.Raw >= minCutBytes && s.Stored >= target/2 && s.Stored <= target*7/4
		isCut[i] = rightSize && s.movesWhole(u.member)
		stored += s.Stored
	}
	if stored <= target*3/2 { // joined, they are one chunk
		return nil
	}
	return isCut
}

// firstCuts returns the sample, or nil if too few consecutive sources are cut.
func firstCuts(sources []source, isCut []bool) []source {
	for i := 0; i+sampledCuts <= len(isCut); i++ {
		if !slices.Contains(isCut[i:i+sampledCuts], false) {
			return sources[i : i+sampledCuts]
		}
	}
	return nil
}

// cutsAreCheap compares a sample with its rows compressed together. It leaves errors for encodeItem to report.
func (m *mover) cutsAreCheap(ctx context.Context, mem *member, sample []source) bool {
	var rawBytes, storedApart int64
	for i := range sample {
		rawBytes += sample[i].Raw
		storedApart += sample[i].Stored + entryBytes
	}
	room := m.room(rawBytes)
	defer m.spare.Put(room)
	raw := (*room)[:0]
	for i := range sample {
		p, err := m.live(ctx, &sample[i], mem.liveFrom, raw[len(raw):])
		if err != nil {
			return false
		}
		raw = join(raw, p.raw)
	}
	joined, err := m.compress(segment.Chunk{Stream: mem.stream}, raw)
	return err == nil && storedApart*100 <= joined.meta.Stored*(100+sampleLossPercent)
}
