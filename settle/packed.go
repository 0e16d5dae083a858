package settle

import (
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

// Small batches, lz4 and snappy can take twice the space of compressed rows. So settling keeps a
// producer's compression only where that costs little.

const (
	// maxPackedCost is the most that kept batches take, compared with their rows.
	maxPackedCost = 1.25
	// Large gzip and zstd batches are rarely worse than rows, so a sample of sampleBytes may decide for them.
	largeBatchBytes = 64 << 10
	sampleBytes     = 1 << 20
	maxSampledCost  = 1.1
)

// packed reports whether a chunk may have packed frames to compare.
func (s *source) packed() bool {
	hasHoles := s.Kind == catalog.RefSlot && s.Codec.HasGaps()
	return hasHoles || s.Codec == segment.CodecPacked || s.Codec == segment.CodecPackedZstd
}

// uncompared reports whether a chunk has packed frames that splitPacked has not seen.
func (s *source) uncompared() bool { return s.packed() && s.Kind == catalog.RefSlot }

// splitPacked is split for frames of which some are packed.
func (m *mover) splitPacked(whole segment.Chunk, raw []byte, ratio float64, smallest int64) ([]piece, error) {
	kept, err := m.split(whole, raw, ratio, smallest)
	if err != nil {
		return nil, err
	}
	room := m.room(int64(len(raw)))
	defer m.spare.Put(room)
	rows, err := segment.Unpack((*room)[:0], raw)
	if err != nil {
		return nil, err
	}
	if len(rows) == len(raw) { // cleaning has left no packed frame
		return kept, nil
	}
	if size := storedBytes(kept); len(rows) > 2*sampleBytes && float64(largeBatches(raw)) >= 0.9*size {
		sample, err := m.compress(whole, rows[len(rows)/2:][:sampleBytes])
		if err == nil && size/float64(len(rows)) <= maxSampledCost*float64(sample.meta.Stored)/sampleBytes {
			return kept, nil
		}
	}
	unpacked, err := m.split(whole, rows, ratio, smallest)
	if err != nil || storedBytes(kept) > maxPackedCost*storedBytes(unpacked) {
		return unpacked, err
	}
	return kept, nil
}

func storedBytes(pieces []piece) (n float64) {
	for i := range pieces {
		n += float64(pieces[i].meta.Stored)
	}
	return n
}

// largeBatches returns the compressed size of the large gzip and zstd batches in verified frames.
func largeBatches(raw []byte) (n int) {
	for ; len(raw) > 0; raw = raw[segment.FrameLen(raw):] {
		if o := originOf(raw); o.Size >= largeBatchBytes && (o.Codec == records.Gzip || o.Codec == records.Zstd) {
			n += len(o.Data)
		}
	}
	return n
}

// originOf describes the first of some verified frames.
func originOf(raw []byte) records.Origin {
	o, _ := (&segment.Frame{Payload: raw[segment.FrameHeaderBytes:segment.FrameLen(raw)]}).Origin()
	return o
}
