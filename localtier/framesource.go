package localtier

import (
	"errors"
	"fmt"
	"io"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

const (
	// nearBytes is the gap that costs as much to read as a system call. It is also the first
	// read of a frame of unknown length: its header and, usually, all of it.
	nearBytes = 4 << 10
	// aheadBytes caps what one read takes in of a run of frames: a larger one gains
	// little, and a row that is kept keeps all of it.
	aheadBytes = 256 << 10
)

// frameSource reads frames of one segment in rising order. While they lie close to each
// other it reads ahead, ever further; a far one costs a small read. Its buffers are never
// used again, since rows that were given out lie in them.
type frameSource struct {
	file  *wal.SegmentReader
	id    segment.ID
	buf   []byte
	start int64 // of buf in the file
	ahead int64

	frame   segment.Frame
	origin  records.Origin
	scratch *readScratch // if set, its buffer is reused instead
}

// load reads the batch or gap frame at off into s.frame, and compares it with the index: stream and first.
// It is verified as recovery does it. maxBytes bounds the frame's length, or is 0.
func (s *frameSource) load(off uint32, maxBytes int64, stream string, first segment.Seq) error {
	at := int64(off)
	if maxBytes == 0 || maxBytes > aheadBytes {
		maxBytes = nearBytes
	}
	head, err := s.read(at, segment.FrameHeaderBytes, maxBytes)
	if err != nil {
		return err
	}
	n := segment.FrameLen(head)
	if n > min(segment.FrameHeaderBytes+segment.MaxFrameBytes, s.file.Size()-at) {
		return misread(s.file, s.id, at, "invalid length %d", n)
	}
	buf, err := s.read(at, n, n)
	if err != nil {
		return err
	}
	frame, _, err := segment.ParseFrame(buf, s.file.UUID, at)
	if err != nil {
		return misread(s.file, s.id, at, "%v", err)
	}
	if !frame.Kind.HasSeqs() {
		return misread(s.file, s.id, at, "found a %s instead of rows of stream %q", frame.Kind, stream)
	}
	s.frame = frame
	if s.origin, err = frame.Origin(); err != nil {
		return segment.InFile(err, segment.FileName(s.id), s.id)
	}
	if name := streamOfBatch(&frame); string(name) != stream || s.origin.First != uint64(first) {
		return misread(s.file, s.id, at, "it holds stream %q from seq %d, not %q from %d", name, s.origin.First, stream, first)
	}
	return nil
}

// read gives n bytes at off. Fewer than a frame needs are an error of reading, never a
// finding: the index has only frames that were durable. It reads the file in multiples of
// unit, the frame's likely length, so that frames of one size are not read twice.
func (s *frameSource) read(off, n, unit int64) ([]byte, error) {
	end := s.start + int64(len(s.buf))
	if off >= s.start && off+n <= end {
		return s.buf[off-s.start:][:n:n], nil
	}
	if s.buf != nil && off <= end+nearBytes {
		s.ahead = min(2*s.ahead, aheadBytes)
	} else {
		s.ahead = min(unit, aheadBytes)
	}
	if s.scratch != nil {
		s.ahead = min(s.ahead, scratchAheadBytes)
	}
	want := min(max(n, unit, s.ahead/unit*unit), s.file.Size()-off)
	if want < n {
		return nil, fmt.Errorf("read a frame of segment %d at %d: %w", s.id, off, io.ErrUnexpectedEOF)
	}
	buf := s.scratch.buffer(want)
	if got, err := s.file.ReadAt(buf, off); int64(got) < want {
		if err == nil || errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return nil, fmt.Errorf("read a frame of segment %d at %d: %w", s.id, off, err)
	}
	s.buf, s.start = buf, off
	return buf[:n:n], nil
}
