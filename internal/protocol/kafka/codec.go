package kafka

import (
	"bytes"
	"errors"
	"io"
	"math/bits"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/strandline/strandline/segment"
)

// codec is the compression of a batch, as in its attributes.
type codec int16

const (
	codecNone codec = iota
	codecGzip
	codecSnappy
	codecLZ4
	codecZstd
)

const (
	// usualBatchBytes is the size of the records for which every compressed batch reserves memory. A
	// larger batch is decompressed again, with more.
	usualBatchBytes = segment.MaxFrameBytes
	// decompressCopies covers a growing output buffer and the codec's window.
	decompressCopies = 3
	zstdMagic        = "\x28\xb5\x2f\xfd"
	zstdBlockBytes   = 128 << 10
	// xerialMagic starts the Java client's snappy framing. Two 4-byte versions follow, and then
	// blocks that each start with their size. Other clients send one bare block.
	xerialMagic = "\x82SNAPPY\x00"
)

var errDecompressedSize = refuse(codeMessageTooLarge, "the batch is too large after decompression; lower the producer's batch.size")

// decompressor reuses the codecs' state.
type decompressor struct {
	limit           int
	gzip, lz4, zstd sync.Pool
}

// decompress returns a new slice of at most d.limit bytes.
func (d *decompressor) decompress(c codec, data []byte) (out []byte, err error) {
	switch c {
	case codecGzip:
		out, err = readPooled(&d.gzip, data, d.limit, func() *gzip.Reader { return new(gzip.Reader) }, (*gzip.Reader).Reset)
	case codecSnappy:
		out, err = readSnappy(data, d.limit)
	case codecLZ4:
		out, err = readPooled(&d.lz4, data, d.limit, func() *lz4.Reader { return lz4.NewReader(nil) }, func(z *lz4.Reader, r io.Reader) error { z.Reset(r); return nil })
	case codecZstd:
		out, err = d.readZstd(data)
	default:
		return nil, refuse(codeUnsupportedCompressionType, "unknown compression type %d; use gzip, snappy, lz4 or zstd", c)
	}
	if err != nil && !errors.Is(err, errDecompressedSize) {
		// The checksum was valid, so a retry would fail again. Clients retry CORRUPT_MESSAGE.
		return nil, refuse(codeInvalidRecord, "cannot decompress the batch: %v", err)
	}
	return out, err
}

// readZstd lowers the window that the frame declares, which is 128 MiB at level 22. Output within the
// limit cannot refer further back than that limit.
func (d *decompressor) readZstd(data []byte) ([]byte, error) {
	const singleSegment, windowAt = 0x20, len(zstdMagic) + 1
	windowLog := bits.Len(uint(d.limit - 1))
	window := byte(windowLog-10) << 3
	if len(data) > windowAt && bytes.HasPrefix(data, []byte(zstdMagic)) && data[windowAt-1]&singleSegment == 0 && data[windowAt] > window {
		data = bytes.Clone(data)
		data[windowAt] = window
	}
	out, err := readPooled(&d.zstd, data, d.limit, func() *zstd.Decoder {
		// The options are valid. The decoder starts no goroutine, and needs no Close.
		z, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(1<<windowLog))
		return z
	}, (*zstd.Decoder).Reset)
	if errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded) || err != nil && len(out) > d.limit-zstdBlockBytes {
		return nil, errDecompressedSize
	}
	return out, err
}

// readPooled grows its buffer with the output, and trusts no size that the input declares.
func readPooled[R io.Reader](pool *sync.Pool, data []byte, limit int, create func() R, reset func(R, io.Reader) error) ([]byte, error) {
	r, ok := pool.Get().(R)
	if !ok {
		r = create()
	}
	defer pool.Put(r)
	if err := reset(r, bytes.NewReader(data)); err != nil {
		return nil, err
	}
	out := make([]byte, 0, min(4*len(data)+512, limit+1))
	for {
		n, err := r.Read(out[len(out):cap(out)])
		switch out = out[:len(out)+n]; {
		case len(out) > limit:
			return nil, errDecompressedSize
		case errors.Is(err, io.EOF):
			return out, nil
		case err != nil:
			return out, err
		case len(out) == cap(out):
			out = append(make([]byte, 0, min(4*len(out), limit+1)), out...)
		}
	}
}

func readSnappy(data []byte, limit int) ([]byte, error) {
	size := 0
	err := eachSnappyBlock(data, func(block []byte) error {
		n, err := s2.DecodedLen(block)
		if size += n; size > limit {
			return errDecompressedSize
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	out := make([]byte, size)
	rest := out
	return out, eachSnappyBlock(data, func(block []byte) error {
		decoded, err := s2.Decode(rest, block)
		rest = rest[len(decoded):]
		return err
	})
}

func eachSnappyBlock(data []byte, visit func(block []byte) error) error {
	framed, ok := bytes.CutPrefix(data, []byte(xerialMagic))
	if !ok {
		return visit(data)
	}
	r := reader{rest: framed}
	for r.take(8); len(r.rest) > 0; {
		if block := r.take(int64(r.int32())); !r.failed {
			if err := visit(block); err != nil {
				return err
			}
		}
	}
	if r.failed {
		return io.ErrUnexpectedEOF
	}
	return nil
}
