package records

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/bits"
	"slices"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Codec is the compression of a batch, as in its attributes.
type Codec uint8

// The codecs.
const (
	Uncompressed Codec = iota
	Gzip
	Snappy
	LZ4
	Zstd
)

// String returns the value of compression.type.
func (c Codec) String() string {
	return [...]string{"uncompressed", "gzip", "snappy", "lz4", "zstd", "unknown"}[min(c, Zstd+1)]
}

const (
	zstdMagic      = "\x28\xb5\x2f\xfd"
	zstdBlockBytes = 128 << 10
	lz4Magic       = "\x04\x22\x4d\x18"
	// xerialMagic starts the Java client's snappy framing. Two 4-byte versions follow, and then
	// blocks that each start with their size. Other clients send one bare block.
	xerialMagic    = "\x82SNAPPY\x00"
	xerialVersions = "\x00\x00\x00\x01\x00\x00\x00\x01"
)

// The errors of Decompress, besides those for damaged data.
var (
	ErrTooLarge = errors.New("the batch is too large after decompression")
	ErrCodec    = errors.New("unknown compression type")
)

// Decompressor reuses the codecs' state.
type Decompressor struct {
	Limit           int // of the output
	gzip, lz4, zstd sync.Pool
}

// Decompress overwrites dst, if it is large enough. portable is false if data uses an extension of
// its format that some Kafka clients cannot read.
func (d *Decompressor) Decompress(dst []byte, c Codec, data []byte) (out []byte, portable bool, err error) {
	source := bytes.NewReader(data)
	switch c {
	case Gzip:
		r := pooled(&d.gzip, func() *gzip.Reader { return new(gzip.Reader) })
		defer d.gzip.Put(r)
		members := 0
		for out = dst[:0]; err == nil && (members == 0 || source.Len() > 0); members++ {
			if err = r.Reset(source); err == nil {
				r.Multistream(false)
				out, err = d.readAll(out, r)
			}
		}
		return out, members == 1, err
	case Snappy:
		if out, err = d.readSnappy(dst, data, snappy.DecodeStrict); err == nil {
			return out, !bytes.HasPrefix(data, []byte(xerialMagic)) || bytes.HasPrefix(data, []byte(xerialMagic+xerialVersions)), nil
		}
		out, err = d.readSnappy(dst, data, s2.Decode)
		return out, false, err
	case LZ4:
		r := pooled(&d.lz4, func() *lz4.Reader { return lz4.NewReader(nil) })
		defer d.lz4.Put(r)
		r.Reset(source)
		out, err = d.readAll(dst[:0], r)
		return out, portableLZ4(data), err
	case Zstd:
		return d.readZstd(dst, data)
	default:
		return nil, false, ErrCodec
	}
}

func pooled[T gzip.Reader | lz4.Reader | zstd.Decoder](pool *sync.Pool, create func() *T) *T {
	if r, ok := pool.Get().(*T); ok {
		return r
	}
	return create()
}

// readZstd lowers the window that the frame declares, which is 128 MiB at level 22. Output within the
// limit cannot refer further back than that limit.
func (d *Decompressor) readZstd(dst, data []byte) (_ []byte, portable bool, _ error) {
	const singleSegment, windowAt = 0x20, len(zstdMagic) + 1
	windowLog := bits.Len(uint(d.Limit - 1))
	window := byte(windowLog-10) << 3
	portable = len(data) > windowAt && bytes.HasPrefix(data, []byte(zstdMagic))
	if portable && data[windowAt-1]&singleSegment == 0 && data[windowAt] > window {
		data, portable = bytes.Clone(data), false
		data[windowAt] = window
	}
	z := pooled(&d.zstd, func() *zstd.Decoder {
		// The options are valid. The decoder starts no goroutine, and needs no Close.
		z, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxMemory(1<<windowLog))
		return z
	})
	defer d.zstd.Put(z)
	out, err := z.DecodeAll(data, dst[:0])
	if len(out) > d.Limit || errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded) || err != nil && len(out) > d.Limit-zstdBlockBytes {
		return nil, false, ErrTooLarge
	}
	return out, portable, err
}

// readAll appends to out, and trusts no size that the input declares.
func (d *Decompressor) readAll(out []byte, r io.Reader) ([]byte, error) {
	for {
		if len(out) == cap(out) {
			out = append(make([]byte, 0, min(4*len(out)+4096, d.Limit+1)), out...)
		}
		n, err := r.Read(out[len(out):cap(out)])
		switch out = out[:len(out)+n]; {
		case len(out) > d.Limit:
			return nil, ErrTooLarge
		case errors.Is(err, io.EOF):
			return out, nil
		case err != nil:
			return nil, err
		}
	}
}

// portableLZ4 reports whether data is one frame of independent blocks, which is all that the Java client reads.
func portableLZ4(data []byte) bool {
	const version1, independent, blockSums, contentSize, contentSum = 0x40, 0x20, 0x10, 0x08, 0x04
	const flagsAt, headerBytes, blockSizeBits, uncompressedBlock = 4, 7, 0x70, 1 << 31
	if len(data) < headerBytes || !bytes.HasPrefix(data, []byte(lz4Magic)) {
		return false
	}
	flags := int64(data[flagsAt])
	if flags&^(blockSums|contentSize|contentSum) != version1|independent || data[flagsAt+1]&^blockSizeBits != 0 {
		return false
	}
	// The last two flags equal the lengths of their fields.
	for at := headerBytes + flags&contentSize; at+4 <= int64(len(data)); {
		n := int64(le.Uint32(data[at:]) &^ uncompressedBlock)
		if at += 4; n == 0 {
			return at+flags&contentSum == int64(len(data))
		}
		at += n + flags&blockSums/4
	}
	return false
}

func (d *Decompressor) readSnappy(dst, data []byte, decode func(dst, src []byte) ([]byte, error)) ([]byte, error) {
	size := 0
	err := eachSnappyBlock(data, func(block []byte) error {
		n, err := s2.DecodedLen(block)
		if size += n; size > d.Limit {
			return ErrTooLarge
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	out := slices.Grow(dst[:0], size)[:size]
	rest := out
	return out, eachSnappyBlock(data, func(block []byte) error {
		decoded, err := decode(rest, block)
		rest = rest[len(decoded):]
		return err
	})
}

func eachSnappyBlock(data []byte, visit func(block []byte) error) error {
	rest, framed := bytes.CutPrefix(data, []byte(xerialMagic))
	if !framed {
		return visit(data)
	}
	if len(rest) < len(xerialVersions) {
		return io.ErrUnexpectedEOF
	}
	for rest = rest[len(xerialVersions):]; len(rest) > 0; {
		if len(rest) < 4 || int64(binary.BigEndian.Uint32(rest)) > int64(len(rest)-4) {
			return io.ErrUnexpectedEOF
		}
		end := 4 + binary.BigEndian.Uint32(rest)
		if err := visit(rest[4:end]); err != nil {
			return err
		}
		rest = rest[end:]
	}
	return nil
}
