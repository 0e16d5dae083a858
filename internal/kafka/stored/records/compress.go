package records

import (
	"bytes"
	"encoding/binary"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Compressor uses each codec's fastest level, and the Java client's framing. The zero value is ready.
type Compressor struct{ writers [Zstd + 1]sync.Pool }

type resettable interface {
	io.WriteCloser
	Reset(io.Writer)
}

// Compress overwrites dst, if it is large enough.
func (c *Compressor) Compress(dst []byte, codec Codec, plain []byte) (_ []byte, err error) {
	if codec == Snappy {
		return appendSnappy(dst[:0], plain), nil
	}
	w, ok := c.writers[codec].Get().(resettable)
	if !ok {
		if w, err = newWriter(codec); err != nil {
			return nil, err
		}
	}
	out := bytes.NewBuffer(dst[:0])
	w.Reset(out)
	if _, err = w.Write(plain); err == nil {
		err = w.Close()
	}
	c.writers[codec].Put(w)
	return out.Bytes(), err
}

// appendSnappy writes the framing that eachSnappyBlock reads.
func appendSnappy(dst, plain []byte) []byte {
	const blockBytes, lengthBytes = 32 << 10, 4
	dst = append(dst, xerialMagic+xerialVersions...)
	for block := range slices.Chunk(plain, blockBytes) {
		dst = slices.Grow(dst, lengthBytes+s2.MaxEncodedLen(len(block)))
		encoded := s2.EncodeSnappy(dst[len(dst)+lengthBytes:cap(dst)], block) // in its final place
		dst = append(binary.BigEndian.AppendUint32(dst, uint32(len(encoded))), encoded...)
	}
	return dst
}

func newWriter(codec Codec) (resettable, error) {
	switch codec {
	case Gzip:
		return gzip.NewWriterLevel(nil, gzip.BestSpeed)
	case LZ4:
		w := lz4.NewWriter(nil)
		return w, w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false))
	case Zstd:
		return zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(512<<10), zstd.WithEncoderCRC(false))
	default:
		return nil, ErrCodec
	}
}
