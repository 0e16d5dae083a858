//go:build unix

package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/crc32"
	"github.com/minio/minio-go/v7"

	"github.com/strandline/strandline/segment"
)

// A floor is a bare transfer plus the work per byte that the format requires. It has no process
// start, catalog or ordering, so the product cannot be expected to beat it on the same cores.

// floorRangeBytes is small enough that decoding overlaps with the downloads.
const floorRangeBytes = 4 << 20

// chunkRange is adjacent chunks of one object.
type chunkRange struct {
	span
	chunks []segment.Chunk
}

func (d *deployment) chunkRanges(ctx context.Context) (ranges []chunkRange, _ error) {
	objects, err := d.streamObjects(ctx)
	if err != nil {
		return nil, err
	}
	for _, o := range objects {
		footer, err := segment.ReadFooterSized(segment.TailBytes, func(n int64) ([]byte, int64, error) {
			tail := make([]byte, min(n, o.Size))
			return tail, o.Size, readSpan(ctx, d.bare, span{o.Key, o.Size - int64(len(tail)), o.Size - 1}, tail)
		})
		if err != nil {
			return nil, err
		}
		for i := range footer.Chunks {
			c := &footer.Chunks[i]
			if i == 0 || ranges[len(ranges)-1].bytes() >= floorRangeBytes {
				ranges = append(ranges, chunkRange{span: span{key: o.Key, from: c.Offset}})
			}
			last := &ranges[len(ranges)-1]
			last.to, last.chunks = c.End()-1, append(last.chunks, *c)
		}
	}
	return ranges, nil
}

// floorDownload reads all stream objects, and verifies and decompresses their chunks in any order.
// It writes them to out, which must be safe for concurrent use.
func (d *deployment) floorDownload(ctx context.Context, out io.Writer) (*cost, error) {
	ranges, err := d.chunkRanges(ctx)
	if err != nil {
		return nil, err
	}
	return d.measureConnections(len(ranges), func() func(int) error {
		var body, scratch []byte
		return func(item int) error {
			r := &ranges[item]
			body = slices.Grow(body[:0], int(r.bytes()))[:r.bytes()]
			err := readSpan(ctx, d.bare, r.span, body)
			for i := 0; err == nil && i < len(r.chunks); i++ {
				c := &r.chunks[i]
				scratch = slices.Grow(scratch, int(c.Raw))
				var raw []byte
				if raw, err = segment.DecodeChunkInto(scratch, c, body[c.Offset-r.from:][:c.Stored]); err == nil {
					_, err = segment.TallyFrames(raw)
				}
				if err == nil {
					_, err = out.Write(raw)
				}
			}
			return err
		}
	})
}

// floorUpload reads size incompressible bytes from a file, encodes them as chunks, and uploads
// them with a checksum.
func (d *deployment) floorUpload(ctx context.Context, size int) (_ *cost, err error) {
	file, err := os.CreateTemp(d.dir, "floor")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, file.Close(), os.Remove(file.Name())) }()
	if _, err := file.Write(randomBytes(barePartBytes)); err != nil {
		return nil, err
	}
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	return d.measureConnections((size+barePartBytes-1)/barePartBytes, func() func(int) error {
		part := make([]byte, barePartBytes)
		var scratch []byte
		return func(item int) error {
			body := part[:min(barePartBytes, size-item*barePartBytes)]
			if _, err := file.ReadAt(body, 0); err != nil {
				return err
			}
			for raw := range slices.Chunk(body, segment.ChunkReadTarget) {
				_, _ = crc32.Checksum(raw, castagnoli), xxhash.Sum64(raw) // the frame checks and the row sums
				if _, err := segment.EncodeChunk(&scratch, &segment.Chunk{}, raw); err != nil {
					return err
				}
			}
			sum := base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.Checksum(body, castagnoli)))
			_, err := d.bare.Core.PutObject(ctx, d.bucket, fmt.Sprint("floor/", item), bytes.NewReader(body), int64(len(body)), "", "",
				minio.PutObjectOptions{DisableContentSha256: true, UserMetadata: map[string]string{"X-Amz-Checksum-Crc32c": sum}})
			return err
		}
	})
}
