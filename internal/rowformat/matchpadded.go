package rowformat

import (
	"encoding/binary"
	"math/bits"
)

const (
	// maxPaddedBytes is also a mask for offsets. A longer row is always parsed.
	maxPaddedBytes = 16<<10 - 1
	// headBytes cover most names with their punctuation.
	headBytes = 3 * wordBytes
)

// paddedRow is a copy of a row and a zero, which JSON allows nowhere, and at which each scan therefore
// stops. Its size lets the compiler omit the bounds checks.
type paddedRow [maxPaddedBytes + headBytes]byte

func (r *paddedRow) set(text []byte) { r[copy(r[:], text)] = 0 }

func (r *paddedRow) byteAt(at int) byte { return r[at&maxPaddedBytes] }

func (r *paddedRow) wordAt(at int) uint64 { return binary.LittleEndian.Uint64(r[at&maxPaddedBytes:]) }

// literalEnd returns the offset of the next quote, backslash or control character.
func (r *paddedRow) literalEnd(at int) int {
	for ; ; at += wordBytes {
		if found := literalEnds(r.wordAt(at)); found != 0 {
			return at + bits.TrailingZeros64(found)>>3
		}
	}
}

func (r *paddedRow) digitsEnd(at int) int {
	for ; ; at += wordBytes {
		if found := nonDigits(r.wordAt(at)); found != 0 {
			return at + bits.TrailingZeros64(found)>>3
		}
	}
}

// textHead is the first headBytes of a text, which must have no zero byte.
type textHead struct{ words, masks [headBytes / wordBytes]uint64 }

func newTextHead(text []byte) (h textHead) {
	for i, c := range text[:min(len(text), headBytes)] {
		shift := i % wordBytes * 8
		h.words[i/wordBytes] |= uint64(c) << shift
		h.masks[i/wordBytes] |= 0xff << shift
	}
	return h
}

func (r *paddedRow) has(at int, h *textHead) bool {
	b, word := r[at&maxPaddedBytes:], binary.LittleEndian
	return word.Uint64(b)&h.masks[0] == h.words[0] && word.Uint64(b[8:])&h.masks[1] == h.words[1] && word.Uint64(b[16:])&h.masks[2] == h.words[2]
}
