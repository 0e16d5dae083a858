package export

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/strandline/strandline/internal/export/exportsource"
)

const (
	// spillBufferBytes bounds the rows that wait in memory. With 1,000 partitions, a block has about 16 KiB.
	spillBufferBytes = 24 << 20
	// spillBlockBytes ends a block early, so that reading it back takes little memory.
	spillBlockBytes = 256 << 10
	// blockHeaderBytes are the offset and length of the queue's previous block, and the checksum of this one's rows.
	blockHeaderBytes = 8 + 4 + 4
)

var errBadSpill = errors.New("the temporary file is corrupt; check its disk")

// spill keeps the rows of any number of queues in one temporary file. The file has no name, so the system
// deletes it when the process ends in any way. A queue's blocks link backwards, so memory holds no index.
type spill struct {
	dir      string
	maxBytes int // of all buffers

	queues   []*spillQueue // those with a buffer
	buffered int           // the capacity of their buffers

	file  *os.File // nil until the first block
	out   *bufio.Writer
	size  int64
	block []byte
}

// spillQueue is the rows of one partition, in the order of their arrival.
type spillQueue struct {
	last   blockRef
	buffer []byte // the rows after that block
	stream string // of the last row
}

// blockRef has a zero length if there is no block.
type blockRef struct {
	offset int64
	length uint32
}

func (s *spill) add(q *spillQueue, row *exportsource.Row) error {
	before := cap(q.buffer)
	if before == 0 {
		s.queues = append(s.queues, q)
	}
	q.buffer, q.stream = row.Append(q.buffer, q.stream), row.Stream
	s.buffered += cap(q.buffer) - before
	if s.buffered >= s.maxBytes {
		return s.releaseBuffers()
	}
	if len(q.buffer) >= spillBlockBytes {
		return s.writeBlock(q)
	}
	return nil
}

func (s *spill) releaseBuffers() error {
	for _, q := range s.queues {
		if err := s.writeBlock(q); err != nil {
			return err
		}
		q.buffer = nil
	}
	s.queues, s.buffered = s.queues[:0], 0
	return nil
}

func (s *spill) open() error {
	file, err := os.CreateTemp(s.dir, "strandline-spill-")
	if err != nil {
		return err
	}
	// A kill before this call leaves only an empty file.
	if err := os.Remove(file.Name()); err != nil {
		return errors.Join(err, file.Close())
	}
	s.file, s.out = file, bufio.NewWriterSize(file, spillBlockBytes)
	return nil
}

func (s *spill) writeBlock(q *spillQueue) error {
	if len(q.buffer) == 0 {
		return nil
	}
	if s.file == nil {
		if err := s.open(); err != nil {
			return s.explain(err)
		}
	}
	b := binary.LittleEndian.AppendUint64(s.block[:0], uint64(q.last.offset))
	b = binary.LittleEndian.AppendUint32(b, q.last.length)
	b = binary.LittleEndian.AppendUint32(b, crc32.ChecksumIEEE(q.buffer))
	b = slices.Grow(b, s2.MaxEncodedLen(len(q.buffer)))
	s.block = b[:len(b)+len(s2.EncodeSnappy(b[len(b):cap(b)], q.buffer))]
	q.last, q.buffer = blockRef{s.size, uint32(len(s.block))}, q.buffer[:0]
	s.size += int64(len(s.block))
	_, err := s.out.Write(s.block)
	return s.explain(err)
}

// seal follows the last add. After it, replay is safe for concurrent use.
func (s *spill) seal() error {
	if s.file == nil {
		return nil
	}
	return s.explain(s.out.Flush())
}

// replay calls f with each row of a queue, and empties it.
func (s *spill) replay(q *spillQueue, f func(*exportsource.Row) error) error {
	blocks, err := s.blocksOf(q)
	if err != nil {
		return s.explain(err)
	}
	var row exportsource.Row
	var block, rows []byte
	for _, ref := range slices.Backward(blocks) {
		block = slices.Grow(block[:0], int(ref.length))[:ref.length]
		if _, err := s.file.ReadAt(block, ref.offset); err != nil {
			return s.explain(err)
		}
		rows, err = s2.Decode(rows[:cap(rows)], block[blockHeaderBytes:])
		if err != nil {
			return s.explain(errBadSpill)
		}
		if crc32.ChecksumIEEE(rows) != binary.LittleEndian.Uint32(block[12:]) {
			return s.explain(errBadSpill)
		}
		if err := row.DecodeEach(rows, f); err != nil {
			return err
		}
	}
	rest := q.buffer
	*q = spillQueue{}
	return row.DecodeEach(rest, f)
}

// blocksOf returns the newest block first.
func (s *spill) blocksOf(q *spillQueue) (blocks []blockRef, _ error) {
	var header [blockHeaderBytes]byte
	for ref := q.last; ref.length > 0; {
		blocks = append(blocks, ref)
		if _, err := s.file.ReadAt(header[:], ref.offset); err != nil {
			return nil, err
		}
		previous := blockRef{int64(binary.LittleEndian.Uint64(header[:])), binary.LittleEndian.Uint32(header[8:])}
		precedes := previous.length > blockHeaderBytes && previous.offset+int64(previous.length) <= ref.offset
		if previous.length > 0 && !precedes {
			return nil, errBadSpill
		}
		ref = previous
	}
	return blocks, nil
}

func (s *spill) explain(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("sort rows by time in %s: %w", s.dir, err)
}

func (s *spill) close() {
	if s.file != nil {
		_ = s.file.Close() // nobody reads it again
	}
}
