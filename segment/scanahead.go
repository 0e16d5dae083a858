package segment

import (
	"errors"
	"io"
	"iter"

	"github.com/cespare/xxhash/v2"
)

const (
	// aheadMinBytes is the least that must be left of a file to be worth a goroutine.
	aheadMinBytes = 1 << 20
	// aheadMaxFrame is the largest frame that is read ahead. With aheadBlocks it bounds the
	// memory of a scan whose caller is slow.
	aheadMaxFrame = 1 << 20
	// aheadBlocks is how many blocks may wait, so that neither side sleeps after each one.
	aheadBlocks = 4
)

// All yields the remaining frames with the checks and errors of Next, except io.EOF. The
// Frame is reused, but its payload belongs to the caller and shares an allocation with adjacent
// payloads. A large file is read and digested on a second goroutine, which ends with the loop.
// Digest is undefined after an error, or after a break until the Seal has been read.
func (s *Scanner) All() iter.Seq2[*Frame, error] {
	return func(yield func(*Frame, error) bool) {
		s.src.keep = true
		if s.failed == nil && s.hashed <= s.off && s.src.size-s.off >= aheadMinBytes {
			defer s.readAhead()()
		}
		var f Frame
		for {
			if err := s.NextInto(&f); err != nil {
				if !errors.Is(err, io.EOF) {
					yield(nil, err)
				}
				return
			}
			s.digest() // before the caller can change the payload
			if !yield(&f, nil) {
				return
			}
		}
	}
}

// block is consecutive frames that have been read but not verified.
type block struct {
	start int64
	buf   []byte
	hash  xxhash.Digest // of the file up to the block's end
}

// readAhead starts reading blocks at the next frame. stop waits for the last read to end.
func (s *Scanner) readAhead() (stop func()) {
	s.digest()
	s.src.buf = nil
	blocks, quit := make(chan block, aheadBlocks), make(chan struct{})
	s.ahead = blocks
	go readBlocks(s.src, s.off, s.hash, blocks, quit)
	return func() {
		s.ahead = nil
		close(quit)
		for range blocks {
		}
	}
}

// takeBlock moves the window to the next block, if it begins with the next frame.
func (s *Scanner) takeBlock() bool {
	if s.ahead == nil {
		return false
	}
	b, ok := <-s.ahead
	if !ok || b.start != s.off {
		s.ahead = nil
		return false
	}
	s.src.buf, s.src.start = b.buf, b.start
	s.hash, s.hashed = b.hash, b.start+int64(len(b.buf))
	return true
}

// readBlocks sends the file from off on. Frame lengths are only hints here. At anything
// unusual, a failed read included, it stops: the Scanner then reads the rest itself and
// reports what it finds.
func readBlocks(src window, off int64, hash xxhash.Digest, blocks chan<- block, quit <-chan struct{}) {
	defer close(blocks)
	for want := int64(scanWindow); off < src.size; {
		select {
		case <-quit: // the select below may have chosen to send instead
			return
		default:
		}
		buf := make([]byte, min(want, src.size-off))
		if readFull(src.r, buf, off) != nil {
			return
		}
		whole, next := wholeFrames(buf)
		if whole > 0 {
			mustWrite(&hash, buf[:whole])
			select {
			case blocks <- block{start: off, buf: buf[:whole], hash: hash}:
			case <-quit:
				return
			}
			off += whole
		}
		if next == 0 || next > min(aheadMaxFrame, src.size-off) {
			return
		}
		// An incomplete frame is read again. Frames of one size leave only a header over.
		want = max(1, (scanWindow-FrameHeaderBytes)/next)*next + FrameHeaderBytes
	}
}

// wholeFrames returns the length of the complete frames at the front of buf, and the least
// length of the frame after them. That is 0 for a Seal, which is left to the Scanner because
// its check needs the digest of exactly the bytes before it.
func wholeFrames(buf []byte) (whole, next int64) {
	for size := int64(len(buf)); whole+FrameHeaderBytes <= size; whole += next {
		if Kind(buf[whole+4]) == KindSeal {
			return whole, 0
		}
		if next = FrameLen(buf[whole:]); whole+next > size {
			return whole, next
		}
	}
	return whole, FrameHeaderBytes
}
