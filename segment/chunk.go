package segment

import (
	"errors"
	"fmt"
	"iter"
	"math"

	"github.com/cespare/xxhash/v2"
)

// minCompressed is the smallest chunk that is compressed. A smaller one is mostly frame header
// and rarely shrinks, while each attempt pays for building zstd's tables.
const minCompressed = 128

// EncodeChunk makes the stored bytes of a chunk: raw compressed, if that saves at
// least 12 %, else raw itself. meta says what the rows are; Raw, Stored, SentBytes, Codec, CRC
// and Sum are filled in here, Offset is not. The bytes alias raw or *room, which is
// kept for the next call.
func EncodeChunk(room *[]byte, meta *Chunk, raw []byte) (stored []byte, err error) {
	if len(raw) == 0 || len(raw) > ChunkRawMax {
		return nil, fmt.Errorf("%w: chunk of %d raw bytes, 1 to %d", ErrTooLarge, len(raw), ChunkRawMax)
	}
	meta.SentBytes = sentBytesOf(raw)
	if hasGap(raw) {
		return encodeCleaned(room, meta, raw)
	}
	if hasPacked(raw) {
		return encodeWhole(room, meta, raw, CodecPacked, CodecPackedZstd)
	}
	stored, meta.Codec = raw, CodecNone
	if len(raw) >= minCompressed {
		if *room = compress(*room, raw); saves(len(*room), len(raw)) {
			stored, meta.Codec = *room, CodecZstd
		}
	}
	meta.Raw, meta.Stored = int64(len(raw)), int64(len(stored))
	meta.CRC, meta.Sum = checksums(stored)
	return stored, nil
}

// saves says whether compression is worth its decompression: at least 12 %.
func saves(packed, raw int) bool { return int64(packed)*100 <= int64(raw)*88 }

// DecodeChunk verifies the stored bytes of a chunk against its entry and returns
// the raw ones. raw may alias stored. Every error is a *CorruptionError, except
// that stored bytes of another length than the entry's are a read that came
// short: never a verdict.
func DecodeChunk(c *Chunk, stored []byte) (raw []byte, err error) {
	return DecodeChunkInto(nil, c, stored)
}

// DecodeChunkInto is DecodeChunk that decompresses into the room of dst if that
// is enough.
func DecodeChunkInto(dst []byte, c *Chunk, stored []byte) (raw []byte, err error) {
	if int64(len(stored)) != c.Stored {
		return nil, fmt.Errorf("chunk at %d (stream %q): %d bytes were read of %d stored", c.Offset, c.Stream, len(stored), c.Stored)
	}
	if c.Raw < 0 || c.Raw > ChunkRawMax {
		return nil, c.corrupt(nil, "raw length %d, at most %d", c.Raw, ChunkRawMax)
	}
	crc, sum := checksums(stored)
	if crc != c.CRC {
		return nil, c.corrupt(nil, "stored bytes have CRC %08x, %08x expected", crc, c.CRC)
	}
	if sum != c.Sum {
		return nil, c.corrupt(nil, "stored bytes have digest %016x, %016x expected", sum, c.Sum)
	}
	switch c.Codec {
	case CodecNone:
		if c.Raw != c.Stored {
			return nil, c.corrupt(nil, "%d bytes stored, not compressed, of %d raw", c.Stored, c.Raw)
		}
		return stored, nil
	case CodecPacked, CodecPackedZstd, CodecGapsZstd:
		if raw, err = decodePacked(dst, c, stored); err != nil {
			return nil, c.corrupt(err, "packed frames do not expand")
		}
		return raw, nil
	case CodecCleaned, CodecCleanedZstd:
		if raw, err = decodeCleaned(dst, c, stored); err != nil {
			return nil, c.corrupt(err, "cleaned frames do not decode")
		}
		return raw, nil
	case CodecSparse:
		if raw, err = decodeSparseChunk(dst, c, stored); err != nil {
			return nil, c.corrupt(err, "sparse frames do not expand")
		}
		return raw, nil
	case CodecZstd:
		if raw, err = decompress(dst, stored, c.Raw); err != nil {
			return nil, c.corrupt(err, "stored bytes do not decompress")
		}
		return raw, nil
	}
	return nil, c.corrupt(nil, "unknown %s", c.Codec)
}

// checksumBlock stays in a core's first-level cache (32 KiB and more) between its two sums.
const checksumBlock = 16 << 10

// checksums are the CRC-32C and the XxHash64 of stored bytes, by one way through memory.
func checksums(p []byte) (crc uint32, sum uint64) {
	var d xxhash.Digest
	d.Reset()
	for len(p) > 0 {
		b := p[:min(len(p), checksumBlock)]
		p = p[len(b):]
		crc = crcUpdate(crc, b)
		mustWrite(&d, b)
	}
	return crc, d.Sum64()
}

func (c *Chunk) corrupt(cause error, format string, args ...any) error {
	e := corrupt(c.Offset, format, args...)
	e.Reason = fmt.Sprintf("chunk of stream %q: %s", c.Stream, e.Reason)
	e.Err = cause
	return e
}

// Frames yields the batches in a chunk's raw bytes, in order. It verifies each
// frame's payload CRC, that nothing is left over, and that seqs ascend. Rows
// alias raw. An error ends the sequence and comes with an empty batch. Gaps are skipped.
func Frames(raw []byte) iter.Seq2[Batch, error] { return FramesInto(raw, nil) }

// FramesInto is Frames that decodes each batch into scratch, if that is not nil. A batch's
// Rows slice is then valid only until the next batch.
func FramesInto(raw []byte, scratch *Batch) iter.Seq2[Batch, error] {
	return FramesInParts(raw, scratch, math.MaxInt)
}

// PartRows is how many rows a read decodes at a time. A frame of a bulk append can have 100,000,
// of which the read may want one.
const PartRows = 512

// FramesInParts is FramesInto that yields a batch in consecutive parts of at most so many rows.
// Each part has its batch's producer, sequence and bytes sent.
func FramesInParts(raw []byte, scratch *Batch, partRows int) iter.Seq2[Batch, error] {
	return func(yield func(Batch, error) bool) {
		var last Seq
		for off := 0; off < len(raw); {
			f, n, err := nextBatch(raw, off)
			if err != nil {
				yield(Batch{}, err)
				return
			}
			if f.Kind == KindGap {
				_, g, err := f.Gap()
				if err == nil && g.First <= last {
					err = corrupt(0, "gap begins at seq %d after seq %d", g.First, last)
				}
				if err != nil {
					yield(Batch{}, placed(err, UUID{}, 0, int64(off)))
					return
				}
				last, off = g.Last, off+n
				continue
			}
			b := scratch
			if b == nil {
				b = new(Batch)
			}
			rows, err := decodeHead(f.Payload, b)
			if err == nil && b.First <= last {
				err = corrupt(0, "batch begins at seq %d after seq %d", b.First, last)
			}
			for err == nil && rows.More() {
				if err = rows.NextPart(b, partRows); err != nil {
					break
				}
				if last = b.Last(); !yield(*b, nil) {
					return
				}
			}
			if err != nil {
				yield(Batch{}, placed(err, UUID{}, 0, int64(off)))
				return
			}
			off += n
		}
	}
}

// nextBatch parses the batch or gap frame at off in a chunk's raw bytes.
func nextBatch(raw []byte, off int) (Frame, int, error) {
	f, n, err := parseChunkFrame(raw[off:], int64(off))
	if err != nil {
		return f, 0, chunkFault(err)
	}
	if gap := isGap(f.Payload); gap && f.Kind != KindGap || !gap && f.Kind != KindBatch {
		return f, 0, corrupt(int64(off), "a %s frame in a chunk of rows", f.Kind)
	}
	return f, n, nil
}

// chunkFault is the verdict on a frame that does not validate in a chunk: there
// is no torn tail in an object.
func chunkFault(err error) error {
	var inv *InvalidFrameError
	if errors.As(err, &inv) {
		return inv.Corruption(UUID{}, 0)
	}
	return err
}

// TallyFrames counts a chunk's raw bytes and verifies them as Frames does; that
// all rows are of one stream, too. Cleaned rows count.
func TallyFrames(raw []byte) (Tally, error) {
	var t tallier
	for off := 0; off < len(raw); {
		f, n, err := nextBatch(raw, off)
		if err != nil {
			return Tally{}, err
		}
		if err := t.add(f.Payload); err != nil {
			return Tally{}, placed(err, UUID{}, 0, int64(off))
		}
		off += n
	}
	t.Raw = int64(len(raw))
	return t.Tally, nil
}

// tallier counts batch payloads of one stream without allocating for rows.
type tallier struct {
	Tally
	stream []byte
	row    Row

	scratch rowScratch
}

// follow checks the stream and the first seq of the next frame.
func (t *tallier) follow(stream []byte, first Seq) error {
	if t.Rows > 0 {
		if string(stream) != string(t.stream) {
			return corrupt(0, "rows of stream %q in a chunk of %q", stream, t.stream)
		}
		if first <= t.Last {
			return corrupt(0, "batch begins at seq %d after seq %d", first, t.Last)
		}
	}
	t.stream = stream
	return nil
}

func (t *tallier) add(payload []byte) error {
	if isGap(payload) || isSparse(payload) {
		stream, g, err := recordedTally(payload)
		if err == nil {
			err = t.follow(stream, g.First)
		}
		t.Add(g.Tally)
		return err
	}
	r := newReader(payload, "batch")
	h := readBatchHead(&r)
	if r.err != nil {
		return r.err
	}
	if err := t.follow(h.stream, h.first); err != nil {
		return err
	}
	if h.packed() {
		p := readPacked(&r, &h)
		t.Add(p.tally(&h))
		return r.err
	}
	rows := RowReader{r: r, seq: h.first, left: h.rows}
	for rows.Next(&t.row) {
		t.addRowUsing(&t.row, &t.scratch)
	}
	return rows.Err()
}
