package settle

import (
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

const (
	// chunkMax is the stored size above which a chunk is split. Slots have such chunks when one
	// append was that large; a full 1 MiB client batch stays below it and can be copied.
	chunkMax = 5 << 18
	// interleavedMin is the smallest stored size that chunks of interleaved streams are cut to.
	interleavedMin = 12 << 10
	// freeSplitBytes is the stored size from which chunks compress too well for a trial to be worth its time.
	freeSplitBytes = 128 << 10
	// splitLossPercent is how much larger cutting an interleaved chunk may make it.
	splitLossPercent = 3
	// entryBytes is about what one chunk adds to a footer.
	entryBytes = 48
)

// oversized reports whether a source chunk is too large for a point read and can be split.
func (s *source) oversized() bool { return s.Stored > chunkMax && s.Rows > 1 }

// smallestChunk is the least size worth cutting to in a job's output. A stream with several
// chunks is read through the footer, which in a pack grows with the number of streams.
func (j *job) smallestChunk() int64 { return max(interleavedMin, 2*entryBytes*int64(len(j.members))) }

// split encodes the frames in raw, which whole describes, as chunks of about
// segment.ChunkReadTarget. ratio is the expected compression.
func (m *mover) split(whole segment.Chunk, raw []byte, ratio float64, smallest int64) (out []piece, err error) {
	target := interleavedTarget(&whole, smallest)
	if target < freeSplitBytes || target*3/2 >= segment.ChunkReadTarget {
		target = segment.ChunkReadTarget
	}
	for len(raw) > 0 {
		var head []byte
		rawTarget := int64(min(ratio*float64(target), segment.ChunkStoredTarget))
		if head, raw, err = cutHead(raw, rawTarget); err != nil {
			return nil, err
		}
		p, err := m.compressPart(whole, head, len(out) == 0 && len(raw) == 0)
		if err != nil {
			return nil, err
		}
		ratio = float64(p.meta.Raw) / float64(p.meta.Stored)
		var parts []piece
		if p.meta.Stored > chunkMax && int64(len(head)) <= rawTarget*3/2 { // it compressed worse than expected
			parts, err = m.split(p.meta, head, ratio, smallest)
		} else {
			parts, err = m.splitInterleaved(p, head, smallest)
		}
		if err != nil {
			return nil, err
		}
		out = append(out, parts...)
	}
	return out, nil
}

// splitByAge is split for rows of very different ages, which it keeps apart for reads of the recent ones.
// It returns nil for other rows, and for too few to be worth several chunks.
func (m *mover) splitByAge(u *unit, it *item, whole segment.Chunk, raw []byte) (out []piece, _ error) {
	var stored int64
	for _, s := range it.sources() {
		if s.packed() || s.Codec.HasGaps() {
			return nil, nil
		}
		stored += s.Stored
	}
	if stored < 2*u.smallest {
		return nil, nil
	}
	parts, err := segment.CutByAge(raw, whole.Tally(), u.now)
	if err != nil {
		return nil, err
	}
	for _, part := range parts {
		t, err := segment.TallyFrames(part)
		if err != nil {
			return nil, err
		}
		whole.SetTally(t)
		pieces, err := m.split(whole, part, float64(it.rawBytes())/float64(stored), u.smallest)
		if err != nil {
			return nil, err
		}
		out = append(out, pieces...)
	}
	return out, nil
}

// differInAge reports whether joining sources would make a read of recent rows download older ones.
func differInAge(sources []source, now int64) bool {
	class := segment.AgeClass(sources[0].MaxTime, now)
	return slices.ContainsFunc(sources, func(s source) bool { return segment.AgeClass(s.MaxTime, now) != class })
}

// splitInterleaved cuts a chunk further if other streams' rows lie between its own. A scan that
// starts there downloads one chunk of each such stream, so together they should be no larger
// than a few ordinary chunks. The chunk stays whole if cutting it costs too much compression.
// So does a cleaned one: its partition is restored in full, and one chunk needs no footer.
func (m *mover) splitInterleaved(p piece, raw []byte, smallest int64) ([]piece, error) {
	if segment.FrameLen(raw) == int64(len(raw)) {
		return []piece{p}, nil // it has no frame boundary to cut at
	}
	for target := interleavedTarget(&p.meta, smallest); target*3/2 < p.meta.Stored && p.meta.Rows > 1 && !p.meta.Codec.HasGaps(); target *= 3 {
		if parts, err := m.trySplit(p.meta, raw, target); err != nil || parts != nil {
			return parts, err
		}
	}
	return []piece{p}, nil
}

// splitLargeSources cuts the joined rows of an interleaved stream without first compressing them as a
// whole, because large sources already show what size that would give. It returns nil if the sources
// do not qualify, or if cutting costs too much compression.
func (m *mover) splitLargeSources(joined segment.Chunk, raw []byte, sources []source, smallest int64) ([]piece, error) {
	var sourceRaw int64
	for i := range sources {
		s := &sources[i]
		if s.Codec != segment.CodecZstd || s.oversized() {
			return nil, nil
		}
		joined.Stored, sourceRaw = joined.Stored+s.Stored, sourceRaw+s.Raw
	}
	target := interleavedTarget(&joined, smallest)
	complete := sourceRaw == joined.Raw
	large := joined.Stored >= int64(len(sources))*freeSplitBytes
	needsTrial := target < freeSplitBytes
	if !complete || !large || !needsTrial {
		return nil, nil
	}
	return m.trySplit(joined, raw, target)
}

func interleavedTarget(c *segment.Chunk, smallest int64) int64 {
	density := float64(c.Rows) / float64(c.Last-c.First+1)
	return max(smallest, int64(chunkMax*density))
}

// trySplit cuts a chunk at frame boundaries into parts of about target stored bytes. It returns
// nil if they are more than splitLossPercent larger, and stops early when that is likely.
func (m *mover) trySplit(whole segment.Chunk, raw []byte, target int64) (parts []piece, err error) {
	var stored int64
	for len(raw) > 0 {
		var head []byte
		if head, raw, err = segment.SplitFrames(raw, target*whole.Raw/whole.Stored); err != nil {
			return nil, err
		}
		p, err := m.compressPart(whole, head, false)
		if err != nil {
			return nil, err
		}
		parts, stored = append(parts, p), stored+p.meta.Stored+entryBytes
		allowed := whole.Stored * (whole.Raw - int64(len(raw))) / whole.Raw * (100 + splitLossPercent) / 100
		if len(raw) > 0 {
			allowed += target // parts differ in how well they compress
		}
		if stored > allowed {
			return nil, nil
		}
	}
	return parts, nil
}

// compressPart encodes some of the frames that meta describes, or all of them.
func (m *mover) compressPart(meta segment.Chunk, raw []byte, all bool) (piece, error) {
	if !all {
		t, err := segment.TallyFrames(raw)
		if err != nil {
			return piece{}, err
		}
		meta.SetTally(t)
	}
	return m.compress(meta, raw)
}

// cutHead cuts about target bytes of frames from the front of raw, or all if little would
// remain. A much larger frame is first divided between its rows, unless its producer compressed it.
func cutHead(raw []byte, target int64) (head, rest []byte, err error) {
	if int64(len(raw)) <= target*3/2 {
		return raw, nil, nil
	}
	if head, rest, err = segment.SplitFrames(raw, target); err != nil || int64(len(head)) <= target*3/2 || originOf(head).Codec != records.Uncompressed || originOf(head).Gap {
		return head, rest, err
	}
	b, err := segment.DecodeBatch(head[segment.FrameHeaderBytes:])
	if err != nil || len(b.Rows) == 1 {
		return head, rest, err
	}
	frames, err := appendFrames(make([]byte, 0, len(raw)+len(raw)/256), b, target/4)
	if err != nil {
		return nil, nil, err
	}
	return segment.SplitFrames(append(frames, rest...), target)
}

// appendFrames encodes a batch as frames of about frameBytes, with at least one row each.
func appendFrames(out []byte, b segment.Batch, frameBytes int64) (_ []byte, err error) {
	const rowHeaderBytes = 4
	shareOf := b.SentShares()
	for rows := b.Rows; len(rows) > 0; {
		n := 0
		for size := int64(0); n < len(rows); n++ {
			if size += int64(rowHeaderBytes + len(rows[n].Txn) + len(rows[n].Payload)); size > frameBytes && n > 0 {
				break
			}
		}
		b.First, b.Rows, rows = rows[0].Seq, rows[:n], rows[n:]
		b.SentBytes = shareOf(b.Rows)
		var mark int
		out, mark = segment.BeginFrame(out)
		if out, err = segment.AppendBatch(out, &b); err != nil {
			return nil, err
		}
		if out, err = segment.EndFrame(out, mark, segment.UUID{}, 0, segment.KindBatch, 0); err != nil {
			return nil, err
		}
	}
	return out, nil
}
