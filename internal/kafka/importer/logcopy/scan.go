package logcopy

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// chunk has every committed record of a partition in [from, next).
type chunk struct {
	from, next int64
	data       []byte // version 2 batches, of which the first can start before from
	records    int64
	// cleanedEnd is 0, or the end of the last gap or batch from which records were removed.
	cleanedEnd int64

	start, stable, highWatermark int64
	partial                      bool // the response had bytes, but no usable batch
	oldCleaner                   bool // the broker may be older than Kafka 3.1
	memory                       *budget
}

func (c *chunk) release() { c.memory.release(cap(c.data)) }

// stalled reports whether the chunk covers no offset although the partition has more.
func (c *chunk) stalled() bool { return c.next == c.from && c.from < c.stable }

// skipTo records that the log has nothing from c.next up to an offset at which it has returned a batch.
func (c *chunk) skipTo(offset int64) {
	if offset > c.next {
		c.next, c.cleanedEnd = offset, offset
	}
}

type abortedTransaction = kmsg.FetchResponseTopicPartitionAbortedTransaction

type scanner struct {
	chunk
	kept      [][]byte
	upcoming  []abortedTransaction // by first offset
	aborting  map[int64]bool       // by producer
	converted batch                // from old messages, and not yet kept
}

// scan selects the committed batches of a response.
func scan(p *kmsg.FetchResponseTopicPartition, from int64) (chunk, error) {
	if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
		return chunk{}, err
	}
	if p.LastStableOffset < 0 {
		return chunk{}, kerr.OffsetNotAvailable
	}
	s := scanner{upcoming: p.AbortedTransactions, aborting: map[int64]bool{}}
	s.chunk = chunk{from: from, next: from, start: p.LogStartOffset, stable: p.LastStableOffset, highWatermark: p.HighWatermark}
	slices.SortFunc(s.upcoming, func(a, b abortedTransaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	if err := cmp.Or(s.addAll(p.RecordBatches), s.keepConverted()); err != nil {
		return chunk{}, fmt.Errorf("%w at offset %d: %w", errCorrupt, s.next, err)
	}
	s.data, s.partial = s.join(), s.next == from && len(p.RecordBatches) > 0
	return s.chunk, nil
}

// join copies the kept batches, so that a slow partition does not hold a whole response in memory.
func (s *scanner) join() []byte {
	if fillsResponse := len(s.kept) == 1 && len(s.kept[0]) >= requestBytes; fillsResponse {
		return s.kept[0]
	}
	return bytes.Join(s.kept, nil)
}

func (s *scanner) addAll(data []byte) error {
	for {
		entry, rest, err := cutEntry(data)
		if entry == nil {
			return err
		}
		// Kafka reads the last stable offset before the log, so a response can go past it.
		if offset := int64(binary.BigEndian.Uint64(entry)); offset >= s.stable {
			return nil
		}
		if data = rest; entry[magicAt] < 2 {
			err = s.addMessageSet(entry)
		} else {
			err = s.addBatch(entry)
		}
		if err != nil {
			return err
		}
	}
}

func (s *scanner) addBatch(entry []byte) error {
	b, err := parseBatch(entry)
	if err != nil {
		return err
	}
	if s.overlaps(b.FirstOffset) {
		return errMalformed
	}
	committed, err := s.isCommitted(&b)
	if err != nil || b.end() <= s.from {
		return err
	}
	s.skipTo(b.FirstOffset)
	if s.next = b.end(); b.NumRecords <= b.LastOffsetDelta {
		s.cleanedEnd = b.end()
	}
	if !committed || b.NumRecords == 0 {
		return nil
	}
	if err := s.keepConverted(); err != nil {
		return err
	}
	s.kept = append(s.kept, entry)
	s.records += min(int64(b.NumRecords), b.end()-s.from)
	return nil
}

func (s *scanner) overlaps(offset int64) bool { return s.next > s.from && offset < s.next }

// isCommitted must see every batch in order. A producer's batches are aborted from the first offset
// that the broker lists until its next abort marker.
func (s *scanner) isCommitted(b *batch) (bool, error) {
	for len(s.upcoming) > 0 && s.upcoming[0].FirstOffset < b.end() {
		s.aborting[s.upcoming[0].ProducerID], s.upcoming = true, s.upcoming[1:]
	}
	if !b.has(controlBit) {
		return !b.has(transactionalBit) || !s.aborting[b.ProducerID], nil
	}
	return false, b.each(func(r *kmsg.Record) {
		// The key is a version and a type.
		if isAbort := len(r.Key) >= 4 && binary.BigEndian.Uint16(r.Key[2:]) == 0; isAbort {
			delete(s.aborting, b.ProducerID)
		}
	})
}
