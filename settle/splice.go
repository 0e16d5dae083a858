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
	// A sample of this many sources and raw bytes is compressed again, to measure what splicing costs.
	spliceSampleSources, spliceSampleBytes = 6, 256 << 10
	// spliceLossPercent is how much larger than compressed rows spliced chunks may be.
	spliceLossPercent = 6
)

var errNotSpliceable = errors.New("the chunk is not one plain zstd frame")

// splice joins an item's sources without compressing them. It returns nil if they must be
// compressed again, and after any error, which that path then reports.
func (m *mover) splice(ctx context.Context, u *unit, it *item) []piece {
	sources := it.run.chunks[it.from:it.to]
	target, ok := spliceTarget(u, sources)
	if !ok {
		return nil
	}
	room := m.room(it.rawBytes())
	defer m.spare.Put(room)
	if !m.worthSplicing(ctx, sources, *room) {
		return nil
	}
	var out []piece
	for len(sources) > 0 {
		n := nextSplice(sources, target)
		p, _, err := m.spliceChunks(ctx, sources[:n], *room)
		if err != nil {
			return nil
		}
		out, sources = append(out, p), sources[n:]
	}
	return out
}

// spliceTarget returns the stored size of the spliced chunks, if every source can move whole.
func spliceTarget(u *unit, sources []source) (target int64, ok bool) {
	var all segment.Tally
	for i := range sources {
		all.Add(tallyOf(&sources[i].Ref))
	}
	if u.member.dead != nil || len(sources) < 2*spliceSampleSources || all.Raw < max(2*spliceSampleBytes, int64(len(sources))*minSplicedBytes) {
		return 0, false
	}
	target = min(interleavedTarget(&segment.Chunk{First: all.First, Last: all.Last, Rows: all.Rows}, u.smallest), segment.ChunkReadTarget)
	return target, !slices.ContainsFunc(sources, func(s source) bool {
		return s.Codec != segment.CodecZstd || !whole(&s.Ref) || straddles(&s.Ref, u.member.liveFrom) || s.Stored > target*3/2
	})
}

func (m *mover) worthSplicing(ctx context.Context, sources []source, room []byte) bool {
	n := 0
	for raw := int64(0); n < spliceSampleSources || raw < spliceSampleBytes; n++ {
		raw += sources[n].Raw
	}
	spliced, raw, err := m.spliceChunks(ctx, sources[:n], room)
	if err != nil {
		return false
	}
	compressed, err := m.compress(spliced.meta, raw)
	return err == nil && spliced.meta.Stored*100 <= compressed.meta.Stored*(100+spliceLossPercent)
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

// spliceChunks makes one chunk of the sources, and decodes it into room.
func (m *mover) spliceChunks(ctx context.Context, sources []source, room []byte) (p piece, raw []byte, err error) {
	frames := make([][]byte, len(sources))
	for i := range sources {
		s := &sources[i]
		if frames[i], err = m.sources.stored(ctx, &s.Ref); err != nil {
			return p, nil, err
		}
		if xxhash.Sum64(frames[i]) != s.Sum {
			return p, nil, errNotSpliceable
		}
		p.meta.Raw += s.Raw
	}
	if p.stored, err = spliceFrames(frames, p.meta.Raw); err != nil {
		return p, nil, err
	}
	first := &sources[0]
	p.meta.Stream, p.meta.Epoch, p.meta.Shard, p.meta.Codec = first.Stream, first.Epoch, first.Shard, segment.CodecZstd
	p.meta.Stored, p.meta.CRC, p.meta.Sum = int64(len(p.stored)), crc32.Checksum(p.stored, crc32.MakeTable(crc32.Castagnoli)), xxhash.Sum64(p.stored)
	// A block can rely on the decoder's initial state, so only decoding shows that the rows are intact.
	if raw, err = segment.DecodeChunkInto(room, &p.meta, p.stored); err != nil {
		return p, nil, err
	}
	var sum segment.Tally
	for i := range sources {
		s := &sources[i]
		if s.live, err = segment.TallyFrames(raw[sum.Raw:][:s.Raw]); err == nil {
			err = sameRows(&s.Ref, &s.live)
		}
		if err != nil {
			return p, nil, err
		}
		sum.Add(s.live)
	}
	p.meta.SetTally(sum)
	return p, raw, nil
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
