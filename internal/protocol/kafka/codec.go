package kafka

import (
	"bytes"
	"errors"
	"io"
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
	// maxDecompressedBytes is what one frame can hold.
	maxDecompressedBytes = segment.MaxFrameBytes
	// decompressBytes covers a growing output buffer and the codec's window.
	decompressBytes = 3 * maxDecompressedBytes
	// xerialMagic starts the Java client's snappy framing. Two 4-byte versions follow, and then
	// blocks that each start with their size. Other clients send one bare block.
	xerialMagic = "\x82SNAPPY\x00"
)

var errDecompressedSize = refuse(codeMessageTooLarge, "the batch exceeds %d bytes after decompression; lower the producer's batch.size", maxDecompressedBytes)

// decompressor reuses the codecs' state.
type decompressor struct{ gzip, lz4, zstd sync.Pool }

// decompress returns a new slice of at most maxDecompressedBytes.
func (d *decompressor) decompress(c codec, data []byte) (out []byte, err error) {
	switch c {
	case codecGzip:
		out, err = readPooled(&d.gzip, data, func() *gzip.Reader { return new(gzip.Reader) }, (*gzip.Reader).Reset)
	case codecSnappy:
		out, err = readSnappy(data)
	case codecLZ4:
		out, err = readPooled(&d.lz4, data, func() *lz4.Reader { return lz4.NewReader(nil) }, func(z *lz4.Reader, r io.Reader) error { z.Reset(r); return nil })
	case codecZstd:
		out, err = readPooled(&d.zstd, data, newZstd, (*zstd.Decoder).Reset)
	default:
		return nil, refuse(codeUnsupportedCompressionType, "unknown compression type %d; use gzip, snappy, lz4 or zstd", c)
	}
	if err != nil && !errors.Is(err, errDecompressedSize) {
		// The checksum was valid, so a retry would fail again. Clients retry CORRUPT_MESSAGE.
		return nil, refuse(codeInvalidRecord, "cannot decompress the batch: %v", err)
	}
	return out, err
}

// newZstd returns a decoder that starts no goroutine, and needs no Close.
func newZstd() *zstd.Decoder {
	z, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxDecompressedBytes)) // the options are valid
	return z
}

// readPooled grows its buffer with the output, and trusts no size that the input declares.
func readPooled[R io.Reader](pool *sync.Pool, data []byte, create func() R, reset func(R, io.Reader) error) ([]byte, error) {
	r, ok := pool.Get().(R)
	if !ok {
		r = create()
	}
	defer pool.Put(r)
	if err := reset(r, bytes.NewReader(data)); err != nil {
		return nil, err
	}
	out := make([]byte, 0, min(4*len(data)+512, maxDecompressedBytes+1))
	for {
		n, err := r.Read(out[len(out):cap(out)])
		switch out = out[:len(out)+n]; {
		case len(out) > maxDecompressedBytes:
			return nil, errDecompressedSize
		case errors.Is(err, io.EOF):
			return out, nil
		case err != nil:
			return nil, err
		case len(out) == cap(out):
			out = append(make([]byte, 0, min(4*len(out), maxDecompressedBytes+1)), out...)
		}
	}
}

func readSnappy(data []byte) ([]byte, error) {
	size := 0
	err := eachSnappyBlock(data, func(block []byte) error {
		n, err := s2.DecodedLen(block)
		if size += n; size > maxDecompressedBytes {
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
