package kafka

import (
	"context"
	"errors"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/server/access"
)

// decodedBatch is a batch with the memory to decode it.
type decodedBatch struct {
	batch
	by            *access.Account
	scratch, held reservation
	memory        *batchMemory
	large         bool // it exceeds usualBatchBytes
}

func (s *Server) newBatch(by *access.Account) decodedBatch {
	if m, ok := s.batchMemory.Get().(*batchMemory); ok {
		return decodedBatch{by: by, memory: m}
	}
	return decodedBatch{by: by, memory: new(batchMemory)}
}

func (s *Server) releaseBatch(b *decodedBatch) {
	if int64(b.memory.bytes()) <= s.memory.records.size/4 {
		s.batchMemory.Put(b.memory)
	}
	b.held.release()
	b.scratch.release()
}

// expand decompresses and measures a batch, and reserves the memory to decode it.
func (s *Server) expand(ctx context.Context, b *decodedBatch) error {
	size, err := s.unpack(ctx, b)
	if err != nil {
		return err
	}
	if b.codec != records.Uncompressed {
		size += int64(cap(b.records))
	}
	return s.hold(ctx, b, size)
}

// unpack decompresses a batch, and returns what decode will allocate.
func (s *Server) unpack(ctx context.Context, b *decodedBatch) (int64, error) {
	err := s.decompress(ctx, b, &s.codecs)
	limit, decoded := int(min(s.memory.records.size, maxBatchBytes)), int64(maxDecodedBytes)
	if b.large = errors.Is(err, errDecompressedSize) && limit > usualBatchBytes; b.large {
		err, decoded = s.decompress(ctx, b, &records.Decompressor{Limit: limit}), max(decoded, int64(limit)*(decompressCopies-1))
	}
	if err != nil {
		return 0, err
	}
	return b.measure(decoded)
}

// hold follows unpack. A large batch can exceed the budget for records, so it also keeps that for decompression.
func (s *Server) hold(ctx context.Context, b *decodedBatch, size int64) (err error) {
	if b.held, err = s.memory.records.reserve(ctx, b.by, size); !b.large {
		b.scratch.release()
	}
	return err
}

func (s *Server) decompress(ctx context.Context, b *decodedBatch, d *records.Decompressor) (err error) {
	if b.codec == records.Uncompressed && len(b.records) <= usualBatchBytes {
		return nil
	}
	if b.codec == records.Uncompressed && len(b.records) > d.Limit {
		return errDecompressedSize
	}
	if need := min(decompressCopies*int64(d.Limit), s.memory.decompressing.size); b.scratch.bytes < need {
		b.scratch.release()
		b.scratch, err = s.memory.decompressing.reserve(ctx, b.by, need)
	}
	if err != nil || b.codec == records.Uncompressed {
		return err
	}
	if err = b.decompress(d, b.memory.plain); err == nil {
		b.memory.plain = b.records
	}
	return err
}
