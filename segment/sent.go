package segment

// A batch of a Kafka partition records how many bytes its producer sent, which is what retention.bytes
// limits. No stored length can stand in for that, because compaction changes the compression.

const (
	batchHasSent = 1 << 1
	// chunkHasSent is set in the codec byte of a footer's entry.
	chunkHasSent = 1 << 7
	// maxSentBytes is the limit of a batch's length in the Kafka protocol.
	maxSentBytes = 1<<31 - 1
	// maxChunkSentBytes is that for each frame of the largest chunk.
	maxChunkSentBytes = maxSentBytes * (ChunkRawMax / FrameHeaderBytes)
)

// SentShares returns a function that gives some of the batch's rows their share of SentBytes, by
// size. A share is rounded down, but not to 0, which means unknown.
func (b *Batch) SentShares() func(part []Row) int64 {
	if b.SentBytes == 0 {
		return func([]Row) int64 { return 0 }
	}
	sent, whole := b.SentBytes, weightOf(b.Rows)
	return func(part []Row) int64 { return max(sent*weightOf(part)/whole, 1) }
}

func weightOf(rows []Row) (n int64) {
	for i := range rows {
		n += int64(1 + len(rows[i].Txn) + len(rows[i].Payload))
	}
	return n
}

// readSent reads a size that a flag has announced.
func readSent(r *reader, most uint64) int64 {
	n := r.upTo(most, "bytes sent")
	if r.err == nil && n == 0 {
		r.fail("0 bytes sent")
	}
	return int64(n)
}

// sentBytesOf adds up the batches in a chunk's raw bytes. It returns 0 if any of them has no size.
func sentBytesOf(raw []byte) (sum int64) {
	for ; len(raw) > 0; raw = raw[FrameLen(raw):] {
		if len(raw) <= FrameHeaderBytes || FrameLen(raw) > int64(len(raw)) {
			return 0
		}
		kind := Kind(raw[4])
		if kind == KindGap {
			continue
		}
		if kind != KindBatch || raw[FrameHeaderBytes]&batchHasSent == 0 {
			return 0
		}
		r := newReader(raw[FrameHeaderBytes:FrameLen(raw)], "batch")
		sum += readBatchHead(&r).sent
		if r.err != nil {
			return 0
		}
	}
	return sum
}
