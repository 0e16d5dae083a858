package settle

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/zstd"
	"github.com/klauspost/crc32"

	"github.com/strandline/strandline/segment"
)

// Frequent uploads make chunks that are too small to keep, but often large enough to compress well.
// Compressing their rows again would be most of the work of settling. So their zstd blocks are
// spliced into one frame instead, which is then decoded and verified like any source.

const (
	// minSplicedBytes is the least raw size of an average source. Smaller ones compress badly.
	minSplicedBytes = 16 << 10
	// One in itemsPerTrial is compressed again, to measure what splicing costs. A smaller sample would
	// miss repeats that are megabytes apart.
	itemsPerTrial = 8
	// spliceLossPercent is how much larger than compressed rows spliced chunks may be.
	spliceLossPercent = 6
)

var errNotSpliceable = errors.New("the chunk is not one plain zstd frame")

// spliceTrial is the verdict of one item on those that follow it.
type spliceTrial struct {
	item       *source // the first of that item
	done       chan struct{}
	worthwhile bool
}

// planSplices gives a trial to each of a member's items whose sources can all move whole.
func planSplices(mem *member, items []item, smallest, now int64) {
	var trial *spliceTrial
	planned := 0
	for i := range items {
		it := &items[i]
		sources := it.sources()
		if mem.dead != nil || len(sources) < 2 || it.rawBytes() < int64(len(sources))*minSplicedBytes {
			continue
		}
		if differInAge(sources, now) { // see splitByAge
			continue
		}
		most := spliceTarget(sources, smallest) * 3 / 2
		if slices.ContainsFunc(sources, func(s source) bool { return !s.movesWhole(mem) || s.Stored > most }) {
			continue
		}
		if planned%itemsPerTrial == 0 {
			trial = &spliceTrial{item: &sources[0], done: make(chan struct{})}
		}
		it.trial, planned = trial, planned+1
	}
}

// movesWhole reports whether a source is a whole zstd chunk of live rows.
func (s *source) movesWhole(mem *member) bool {
	return s.Codec == segment.CodecZstd && whole(&s.Ref) && !straddles(&s.Ref, mem.liveFrom)
}

// spliceTarget returns the stored size of the spliced chunks.
func spliceTarget(sources []source, smallest int64) int64 {
	all := segment.Chunk{First: sources[0].First, Last: sources[len(sources)-1].Last}
	for i := range sources {
		all.Rows += sources[i].Rows
	}
	return min(interleavedTarget(&all, smallest), segment.ChunkReadTarget)
}

// spliceOrEncode waits for the item's trial, which has started because units are encoded in order.
func (m *mover) spliceOrEncode(ctx context.Context, u *unit, it *item) ([]piece, error) {
	trial, sources := it.trial, it.sources()
	if trial == nil {
		return m.keepOrEncode(ctx, u, it)
	}
	if trial.item == &sources[0] {
		defer close(trial.done)
		var spliced float64
		for i := range sources {
			spliced += float64(sources[i].Stored)
		}
		pieces, err := m.keepOrEncode(ctx, u, it)
		trial.worthwhile = spliced*100 <= storedBytes(pieces)*(100+spliceLossPercent)
		return pieces, err
	}
	select {
	case <-trial.done:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if trial.worthwhile {
		if pieces, err := m.splice(ctx, u, it); err == nil {
			return pieces, nil
		}
	}
	return m.keepOrEncode(ctx, u, it) // it reports a damaged source
}

func (m *mover) splice(ctx context.Context, u *unit, it *item) (out []piece, _ error) {
	room := m.room(it.rawBytes())
	defer m.spare.Put(room)
	for sources, target := it.sources(), spliceTarget(it.sources(), u.smallest); len(sources) > 0; {
		n := nextSplice(sources, target)
		p, err := m.spliceChunks(ctx, sources[:n], *room)
		if err != nil {
			return nil, err
		}
		out, sources = append(out, p), sources[n:]
	}
	return out, nil
}

// nextSplice returns how many of the first sources make a chunk of about target stored bytes.
func nextSplice(sources []source, target int64) int {
	var stored, raw int64
	for i := range sources {
		stored, raw = stored+sources[i].Stored, raw+sources[i].Raw
		if i > 0 && (stored > target || raw > segment.ChunkStoredTarget) {
			return i
		}
	}
	return len(sources)
}

// spliceChunks makes one chunk of the sources, and verifies it in room.
func (m *mover) spliceChunks(ctx context.Context, sources []source, room []byte) (p piece, err error) {
	frames := make([][]byte, len(sources))
	for i := range sources {
		s := &sources[i]
		if frames[i], err = m.sources.stored(ctx, &s.Ref); err != nil {
			return p, err
		}
		if xxhash.Sum64(frames[i]) != s.Sum {
			return p, errNotSpliceable
		}
		p.meta.Raw, p.meta.SentBytes = p.meta.Raw+s.Raw, p.meta.SentBytes+s.SentBytes
	}
	if slices.ContainsFunc(sources, func(s source) bool { return s.SentBytes == 0 }) {
		p.meta.SentBytes = 0 // as in segment.EncodeChunk
	}
	if p.stored, err = spliceFrames(frames, p.meta.Raw); err != nil {
		return p, err
	}
	first := &sources[0]
	p.meta.Stream, p.meta.Epoch, p.meta.Shard, p.meta.Codec = first.Stream, first.Epoch, first.Shard, segment.CodecZstd
	p.meta.Stored, p.meta.CRC, p.meta.Sum = int64(len(p.stored)), crc32.Checksum(p.stored, crc32.MakeTable(crc32.Castagnoli)), xxhash.Sum64(p.stored)
	// A block can rely on the decoder's initial state, so only decoding shows that the rows are intact.
	raw, err := segment.DecodeChunkInto(room, &p.meta, p.stored)
	if err != nil {
		return p, err
	}
	var sum segment.Tally
	for i := range sources {
		s := &sources[i]
		if s.live, err = segment.TallyFrames(raw[sum.Raw:][:s.Raw]); err == nil {
			err = sameRows(&s.Ref, &s.live)
		}
		if err != nil {
			return p, err
		}
		sum.Add(s.live)
	}
	p.meta.SetTally(sum)
	return p, nil
}

// spliceFrames returns one zstd frame with the blocks of all frames, which decode to size bytes (RFC 8878).
func spliceFrames(frames [][]byte, size int64) ([]byte, error) {
	const blockHeaderBytes, lastBlock, rleBlock = 3, 1, 1
	total := zstd.HeaderMaxSize
	for _, f := range frames {
		total += len(f)
	}
	// The magic number, and a descriptor for a single segment whose size follows in four bytes.
	out := append(make([]byte, 0, total), 0x28, 0xb5, 0x2f, 0xfd, 0xa0)
	out = binary.LittleEndian.AppendUint32(out, uint32(size))
	for i, f := range frames {
		var h zstd.Header
		blocks, err := h.DecodeAndStrip(f)
		if err != nil || h.Skippable {
			return nil, errNotSpliceable
		}
		for last := false; !last; {
			if len(blocks) < blockHeaderBytes {
				return nil, errNotSpliceable
			}
			header := int(blocks[0]) | int(blocks[1])<<8 | int(blocks[2])<<16
			n := blockHeaderBytes + header>>3
			if header>>1&3 == rleBlock {
				n = blockHeaderBytes + 1
			}
			if last = header&lastBlock != 0; n > len(blocks) || last && n != len(blocks) {
				return nil, errNotSpliceable
			}
			if out, blocks = append(out, blocks[:n]...), blocks[n:]; i < len(frames)-1 {
				out[len(out)-n] &^= lastBlock
			}
		}
	}
	return out, nil
}
